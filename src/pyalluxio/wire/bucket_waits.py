"""How long a caller waits for a server that is itself waiting for a bucket. Pure.

On a slow line, one step can take any time: a write returns when an earlier part has been sent, and a rename when all
objects are copied. A fixed deadline would break off a transfer that is going well, and its repetition would fare no
better. None is needed either, because a request to a bucket fails by itself when its bytes stop moving.

So a caller waits for such a step as long as its server answers, and its usual timeout counts only the server's
silence. A call on a folder or on HDFS can hang for ever, so there the timeout limits the whole step.
"""

from __future__ import annotations

from typing import Final

# The last resort against a server that answers, but has lost track of the step.
BUCKET_STEP_MAX_S: Final = 6 * 3600.0
