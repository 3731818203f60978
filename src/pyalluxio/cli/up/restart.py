"""Starts one crashed process of `up`. Its arguments are the folder and the name.

Supervisors run this module by its name, also those that began before an upgrade. So it must stay here.
"""

from __future__ import annotations

import sys
from pathlib import Path

from pyalluxio.processes.up.restart import restart

if __name__ == "__main__":
    restart(Path(sys.argv[1]), sys.argv[2])
