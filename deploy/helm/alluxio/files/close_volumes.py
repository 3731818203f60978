"""Closes the folders in the arguments to other users, before secure mode begins.

Outside secure mode, the folder of a claim has the mode 777, so afterwards the service accounts of all namespaces could
use it. Running mounts keep their access, because they still act as the superuser.
"""

import contextlib
import stat
import sys

from pyalluxio import FileSystem


def close(fs: FileSystem, folders: list[str]) -> None:
    for folder in folders:
        with contextlib.suppress(FileNotFoundError):
            fs.set_attribute(folder, mode=fs.get_status(folder).mode & ~stat.S_IRWXO)


if __name__ == "__main__":
    with FileSystem() as cluster:
        close(cluster, sys.argv[1:])
