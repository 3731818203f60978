"""The soak's own judgement: it must excuse only what Guarantees names, and tell a leak from a cache that fills."""

from __future__ import annotations

import math
import subprocess
from types import SimpleNamespace

import pytest

from pyalluxio.client.file_info import FileInfo
from pyalluxio.fuse.inodes.attributes import Attributes
from pyalluxio.fuse.inodes.nodes import Nodes
from tests.support.soak.errors import (
    BUCKET,
    ENDPOINT,
    FULL_CORES,
    KILLED,
    LOCKS,
    MASTER,
    MOUNT,
    NETWORK,
    RESTART,
    ROTATED_KEYS,
    SLOW,
    WORKER,
    Event,
    Step,
    limit_s,
)
from tests.support.soak.on_hosts import census
from tests.support.soak.on_hosts.census import Census, _is_cache
from tests.support.soak.resources import Life, Use, _check_ends, excesses
from tests.support.soak.versions import Versions


@pytest.mark.parametrize(
    ("failing", "step", "kind", "is_allowed"),
    [
        (WORKER, Step("c1", "mount", "write", 0, 11), "EIO", True),
        (WORKER, Step("c1", "mount", "write", 0, 5), "EIO", False),
        (WORKER, Step("c1", "mount", "write", 78, 79), "EIO", False),
        (WORKER, Step("h1", "mount", "write", 0, 11, own_worker="h1"), "EIO", False),
        (WORKER, Step("c1", "python", "write_whole", 0, 11), "UNAVAILABLE", False),
        (WORKER, Step("c1", "mount", "read", 0, 11), "EIO", False),
        (WORKER, Step("c1", "python", "rename", 0, 11), "UNAVAILABLE", False),
        (WORKER, Step("c1", "endpoint", "write", 0, 60), "unanswered", False),
        (WORKER, Step("c1", "mount", "count", 0, 60), "ESTALE", False),
        (MASTER, Step("c1", "python", "write", 0, 60), "UNAVAILABLE", False),
        (MOUNT, Step("g1", "mount", "write", 0, 1), "EIO", True),
        (MOUNT, Step("g1", "mount", "write", 82, 83), "EIO", False),
        (MOUNT, Step("g1", "mount", "rename", 0, 1), "EIO", False),
        (NETWORK, Step("g1", "python", "write", 0, 60), "UNAVAILABLE", True),
        (NETWORK, Step("g1", "python", "write_whole", 0, 60), "UNAVAILABLE", False),
        (NETWORK, Step("g1", "mount", "rename", 0, 60), "EIO", False),
        (NETWORK, Step("g1", "endpoint", "write", 0, 21), "503", True),
        (NETWORK, Step("g1", "mount", "count", 0, 72), "ESTALE", True),
        (NETWORK, Step("g1", "mount", "count", 0, 30), "ESTALE", False),
        (MOUNT, Step("c1", "mount", "write", 0, 1), "EIO", False),
        (BUCKET, Step("c1", "endpoint", "read", 0, 21), "503", True),
        (BUCKET, Step("c1", "endpoint", "read", 0, 15), "503", False),
        (BUCKET, Step("c1", "endpoint", "read", 75, 78), "503", False),
        (BUCKET, Step("c1", "endpoint", "reread", 0, 30), "503", False),
        (BUCKET, Step("c1", "mount", "names", 0, 30), "ENOENT", False),
        (SLOW, Step("g1", "python", "write", 0, 60), "DEADLINE_EXCEEDED", False),
    ],
)
def test_an_event_explains_only_its_own_errors(failing, step, kind, is_allowed):
    assert Event("", "g1", (failing,), 0.0, 70.0).explains(step, kind) == is_allowed


def test_a_power_cut_explains_no_quick_failure_of_a_later_write():
    event = Event("", "h2", (MASTER, WORKER, KILLED), 0.0, 70.0)
    steps = [Step("c1", "mount", "write", began_s, began_s + 2) for began_s in (-1, 60)]
    assert [event.explains(step, "EIO") for step in steps] == [True, False]


def test_no_endpoint_new_key_or_other_mount_excuses_a_late_log():
    events = [Event("", host, (role,), 0.0) for host in ("g1", "c1") for role in (MOUNT, ENDPOINT)]
    assert [event.delays_log_of("g1") for event in events] == [True, False, False, False]
    assert not any(Event(name, "", (), 0.0).delays_log_of("g1") for name in (ROTATED_KEYS, FULL_CORES, RESTART))
    cut_off = Event("", "c1", (NETWORK, LOCKS), 0.0)
    assert [cut_off.delays_log_of(host) for host in ("g1", "c1")] == [False, True]


@pytest.mark.parametrize(
    ("failing", "host", "name", "allowed_s"),
    [
        (WORKER, "c1", "write", 30),
        (MASTER, "c1", "reread", 15),
        (BUCKET, "c1", "reread", 15),
        (BUCKET, "c1", "read", 90),
        (NETWORK, "g1", "reread", 90),
        (NETWORK, "c1", "read", 30),
        (NETWORK, "c1", "count", 30),
        (LOCKS, "c1", "count", 80),
    ],
)
def test_only_a_step_that_needs_the_failed_part_waits_for_it(failing, host, name, allowed_s):
    assert limit_s(Step(host, "python", name, 10, 100), [Event("", "g1", (failing,), 0.0, 70.0)]) == allowed_s


@pytest.mark.parametrize(
    ("failing", "calls_s", "allowed_s"),
    [(WORKER, [(12, 71)], 120), (WORKER, [(12, 25), (71, 72)], 60), (WORKER, [], 60), (MASTER, [(12, 71)], 60)],
)
def test_a_round_waits_for_a_worker_only_with_a_call_that_needs_its_bytes(failing, calls_s, allowed_s):
    step = Step("c1", "python", "churn", 10, 100, bound_calls_s=calls_s)
    assert limit_s(step, [Event("", "g1", (failing,), 0.0, 70.0)]) == allowed_s


def test_an_endpoint_that_is_cut_off_answers_in_time():
    events = [Event("", "g1", (NETWORK,), 0.0, 70.0)]
    assert [limit_s(Step("g1", "endpoint", name, 10, 100), events) for name in ("delete", "read")] == [30, 90]


def an_hour(**growth):
    """Return the life of a process whose resources grow by these functions of the share of the hour."""

    def at(name, share, first):
        return first + growth.get(name, lambda _: 0)(share)

    uses = [Use(*(at(name, n / 720, 0.5) for name in Use._fields)) for n in range(720)]
    sizes = [[at(name, n / 12, 40) * 1e6 for name in ("kept_mb", "cached_mb", "native_mb")] for n in range(12)]
    return Life(uses, [Census(*each, {"Table.rows": 100 * n}, {"Row": 5000 * n}) for n, each in enumerate(sizes)])


@pytest.mark.parametrize(
    ("name", "in_an_hour"), [("kept_mb", 2), ("native_mb", 10), ("descriptors", 10), ("threads", 15)]
)
def test_steady_growth_is_a_finding_and_a_plateau_is_none(name, in_an_hour):
    (phrase,) = excesses(an_hour(**{name: lambda share: share * in_an_hour}))
    assert phrase.startswith(f"{name} grew from")
    assert ("700 Table.rows, 35 kB of Row" in phrase) == (name == "kept_mb")
    assert not list(excesses(an_hour(**{name: lambda share: min(share, 0.4) * 10 * in_an_hour})))


def test_a_cache_may_fill_for_hours_but_nothing_may_pass_its_ceiling():
    assert not list(excesses(an_hour(cached_mb=lambda share: 20 * share, memory_mb=lambda share: 20 * share)))
    assert list(excesses(an_hour(logged_kb=lambda _: 1899.5))) == ["logged_kb stayed at 1900"]
    assert list(excesses(Life([Use(80, 40, 40, 900, 0)]))) == ["threads reached 900"]


@pytest.mark.parametrize("resource", ["pooled", "memory_mb"])
@pytest.mark.parametrize("leaking", ["", "leader", "standby"])
def test_a_master_that_leads_more_often_uses_more_but_may_not_leak(leaking, resource):
    life = an_hour()
    # After its youth it leads for 45, 75 and 90 % of the three periods, and needs a moment to collect its clients.
    life.states = ["leader" if n % 48 >= (26, 26, 12, 5)[(n + 48) // 192] else "standby" for n in range(720)]
    for n, state in enumerate(life.states):
        usual = 38 if state == "standby" else 61 if life.states[n - 1] == "standby" else 93
        life.uses[n] = life.uses[n]._replace(**{resource: usual + (state == leaking) * 100 * n / 720})
    assert [phrase.split(" grew")[0] for phrase in excesses(life)] == [f"{resource} as {leaking}"] * bool(leaking)
    if not leaking:
        life.states = []
        assert list(excesses(life)) == [f"{resource} grew from 38 over 61 to 93"]


def test_a_master_that_begins_to_lead_late_is_judged_as_a_leader_too():
    life = an_hour()
    life.states = ["leader" if n >= 336 and n % 48 >= 5 else "standby" for n in range(720)]
    for n, state in enumerate(life.states):
        life.uses[n] = life.uses[n]._replace(pooled=38 if state == "standby" else 93 + (n - 336) / 2)
    assert [phrase.split(" grew")[0] for phrase in excesses(life)] == ["pooled as leader"]


def a_master(state_at, leak_mb=0, kept_leak_mb=0):
    """Return an hour with the memory that was measured in each state, and with leaks of so much in that hour."""
    memory_mb = {"standby": 79, "former leader": 124, "leader": 140}
    kept_mb = {"standby": 40.7, "former leader": 56.9, "leader": 71.7}
    states, counted = [state_at(n / 12) for n in range(720)], range(15, 720, 30)
    uses = [Use(memory_mb[state] + leak_mb * n / 720, 30, 30, 40, 0) for n, state in enumerate(states)]
    censuses = [Census((kept_mb[states[n]] + kept_leak_mb * n / 720) * 1e6, 0, 0, {}, {}) for n in counted]
    return Life(uses, censuses, states, [states[n] for n in counted])


@pytest.mark.parametrize(
    "state_at",
    [
        lambda minute: "standby" if minute < 25 else "former leader" if 28 < minute < 43 else "leader",
        lambda minute: "standby" if minute < 30 else "leader",
        lambda minute: "standby" if minute < 36 else "leader",
        lambda minute: "leader" if minute < 28 else "former leader",
        lambda minute: "leader" if minute % 10 < 5 else "former leader",
    ],
)
def test_a_masters_changes_of_state_neither_look_like_a_leak_nor_hide_one(state_at):
    assert not list(excesses(a_master(state_at)))
    assert {phrase.split()[0] for phrase in excesses(a_master(state_at, 70, 4))} == {"memory_mb", "kept_mb"}


def test_of_a_mounts_nodes_only_closed_ones_that_the_kernel_knows_by_name_are_a_cache():
    """An epoch adds a node for each file that it reaches, but a node that no lookup leads to has to go."""
    folder, file = (Attributes.of(FileInfo(1, "", "", kind, 1, 0o644, "a", "a")) for kind in (True, False))
    nodes = Nodes("/", folder, 0)
    replaced, closed, opened, forgotten = (nodes.add(nodes.root, name, file, 0) for name in "aabc")
    replaced.lookups = closed.lookups = opened.lookups = opened.handles = 1
    assert [_is_cache(node) for node in (replaced, closed, opened, forgotten)] == [False, True, False, False]


def test_forgotten_nodes_count_as_kept_although_only_a_cached_folder_holds_them(monkeypatch):
    folder, file = (Attributes.of(FileInfo(1, "", "", kind, 1, 0o644, "a", "a")) for kind in (True, False))
    nodes = Nodes("/", folder, 0)
    monkeypatch.setattr(census, "planted", nodes, raising=False)  # a census begins at the modules
    parent = nodes.add(nodes.root, "d", folder, 0)
    parent.lookups = 1
    for number in range(1000):
        del nodes._by_id[nodes.add(parent, str(number), file, 0).id]
    nodes.unsaved.clear()
    assert census.take().kinds["Node"] >= 1000


def test_answers_have_their_age_again_as_soon_as_the_servers_see_the_bucket():
    outage, slow_line = (Event("", "", (failing,), 0, over_s=60, ended_s=62) for failing in (BUCKET, SLOW))
    assert [outage.hides_bucket_at(at_s) for at_s in (30, 64, 66)] == [True, True, False]
    assert not slow_line.hides_bucket_at(30)


def test_only_in_an_outage_may_a_read_get_an_expired_version_and_none_before_the_last_one_read():
    versions = Versions(0)
    for at_s, version in enumerate("abc"):
        versions.add(version, 100 * at_s)
    versions.note_read("b")
    assert versions.valid(250, []) == {"b", "c"}
    assert versions.valid(300, []) == {"c"}
    assert versions.valid(300, [290]) == {"b", "c"}
    versions.note_read("c")
    assert versions.valid(300, [290]) == {"c"}
    assert versions.valid(300, [250]) == {"b", "c"}


@pytest.mark.parametrize(
    ("role", "samples", "stopped", "ended_s", "is_found"),
    [
        (WORKER, 3, [], math.inf, True),
        (WORKER, 3, [("h2", WORKER)], math.inf, False),
        (WORKER, 3, [("h2", WORKER)], 101, False),
        (WORKER, 3, [("h2", WORKER)], 99, True),
        (WORKER, 3, [("h2", MASTER), ("h3", WORKER)], math.inf, True),
        (WORKER, 1, [], math.inf, False),
        ("jobs", 3, [], math.inf, False),
    ],
)
def test_a_process_may_only_end_by_an_event(role, samples, stopped, ended_s, is_found):
    verdicts, event = [], Event("", "", (), 0, ended_s=ended_s, stopped=stopped)
    team = SimpleNamespace(events=[event], check=lambda is_fine, _: verdicts.append(is_fine))
    with subprocess.Popen(["sh", "-c", "echo; read line"], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        process.stdout.readline()
        lives, seen_s = {(key := ("h2", role, process.pid)): SimpleNamespace(uses=range(samples))}, {key: 100}
        _check_ends(team, lives, seen_s)
        assert verdicts == []
    _check_ends(team, lives, seen_s)
    assert verdicts == [not is_found]
