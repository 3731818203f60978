"""The comparison of two ACLs, against trying every user in every set of groups."""

from __future__ import annotations

import random
from itertools import combinations

from pyalluxio.master.state.acl import Acl, permits_more, permitted

USERS, GROUPS = ("owner", "ann", "bob"), ("team", "g1", "g2", "g3")
MEMBERSHIPS = [each for count in range(len(GROUPS) + 1) for each in combinations(GROUPS, count)]


def test_it_finds_every_added_right() -> None:
    """A new default ACL would open objects that were private when they were read."""
    print(f"SEED={(seed := random.randrange(1 << 30))}")
    chance, counts = random.Random(seed), {True: 0, False: 0}

    def random_acl(bits):
        users, groups = (
            tuple((name, chance.choice(bits)) for name in names if chance.random() < 0.5)
            for names in (USERS[1:], GROUPS)
        )
        mode = sum(chance.choice(bits) << shift for shift in (6, 3, 0))
        return Acl("owner", "team", mode, users, groups, chance.choice([None, 7, 5]))

    for _ in range(2000):
        acl, other = random_acl((0, 0, 0, 4, 1)), random_acl((7, 7, 5, 5, 4, 1))
        expected = any(
            permitted(acl, user, groups) & ~permitted(other, user, groups)
            for user in (*USERS, "stranger")
            for groups in MEMBERSHIPS
        )
        assert permits_more(acl, other) == expected, (acl, other)
        counts[expected] += 1
    assert min(counts.values()) > 100, counts
