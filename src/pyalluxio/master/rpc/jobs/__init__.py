"""The job services: ours, and that of Alluxio 2.9."""
