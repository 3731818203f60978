"""A worker loads the libraries of its buckets while it starts."""

from __future__ import annotations

import subprocess
import sys

PROGRAM = """
import os
import sys
from pyalluxio.ufs.registry import load_libraries

os.environ["AWS_PROFILE"] = "unknown"  # must not keep a worker from starting
sys.addaudithook(lambda event, _: event == "socket.connect" and sys.exit("It has asked a service."))
for schemes in ({""}, {"hdfs"}, {"", "s3"}):
    load_libraries(schemes)
    print("obstore" in sys.modules, "botocore" in sys.modules)
"""


def test_only_buckets_load_libraries_and_no_service_is_asked() -> None:
    """Other workers would need 40 MB more, and a bucket that is away would delay the start."""
    done = subprocess.run([sys.executable, "-c", PROGRAM], capture_output=True, text=True, timeout=120, check=False)
    assert done.stdout.splitlines() == ["False False", "False False", "True True"], done.stderr
