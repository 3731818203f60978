"""`python tests/background.py COMMAND...` runs a command in the processor time that all other processes leave.

`nice` is not enough. Many kernels first share the processors equally among sessions (see "The autogroup feature" in
sched(7)), and each server of `alluxio up` has its own. So the command gets a session with the lowest priority. It keeps
the id of this process, which is also that of its process group.
"""

from __future__ import annotations

import contextlib
import os
import sys
from pathlib import Path

VARIABLE = "PYALLUXIO_TESTS_IN_BACKGROUND"
IS_IN_BACKGROUND = VARIABLE in os.environ
NICENESS = 19


def main() -> None:
    os.nice(NICENESS)
    with contextlib.suppress(OSError):  # the kernel has no such groups
        os.setsid()
        Path("/proc/self/autogroup").write_text(str(NICENESS))
    os.execvpe(sys.argv[1], sys.argv[1:], os.environ | {VARIABLE: "1"})


if __name__ == "__main__":
    main()
