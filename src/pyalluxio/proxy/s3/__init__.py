"""The S3 interface: top-level directories are buckets, and files are objects."""
