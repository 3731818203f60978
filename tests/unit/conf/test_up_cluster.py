"""Which addresses lead to the cache of `up`, whose id a client then demands."""

from __future__ import annotations

import pytest

from pyalluxio.conf import up_cluster
from tests.support.configuration import conf_of


@pytest.mark.parametrize(
    ("address", "is_guarded"),
    [
        ("127.0.0.1:19998", True),
        ("localhost:19998", True),
        ("LocalHost:19998", True),
        ("[::1]:19998", True),
        ("localhost:19997", False),
        ("h1:19998", False),
    ],
)
def test_each_name_of_loopback_leads_to_the_cache(address: str, is_guarded: bool) -> None:
    """After a reboot, `alluxio://localhost:19998` wrote into any cluster that had taken the port."""
    announced = conf_of({up_cluster.ID: "mine", up_cluster.HOSTNAME: "127.0.0.1"})
    expected = up_cluster.for_masters(announced, [address]).text(up_cluster.ID)
    assert expected == ("mine" if is_guarded else up_cluster.ANY_ID)
