"""The Python with PyTorch, transformers and TensorBoard, which `make full` installs."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

TORCH = Path(os.environ.get("PYALLUXIO_TORCH") or Path(__file__).resolve().parents[2] / ".peer/torch") / "bin/python"
needs_torch = pytest.mark.skipif(not TORCH.exists(), reason="needs `sh tests/peer/fetch_torch.sh .peer/torch`")
