"""`alluxio status`: `facts.py` asks the cluster and this host, and `text.py` fits the result on one screen."""
