"""From the totals of each process to the words of `status`. Blaming the wrong part makes users buy in vain."""

from __future__ import annotations

from pyalluxio.client.admin import waits as words
from pyalluxio.master.cluster.wait_report import BUSY_MOUNT_KEPT_MS, BusyMounts, wait_report
from pyalluxio.obs import waits
from pyalluxio.processes.host_watch import waits_in
from pyalluxio.wire.gen.problems_pb2 import HostReport, Wait

LEADER = "m:19998"


def shown(rates: dict[str, dict[waits.Key, float]], *others: Wait) -> list[str]:
    reports = {server: HostReport(waits=waits_in(own)) for server, own in rates.items()}
    return [words.text(words.content(wait)) for wait in wait_report(reports, {1: "s3://lake"}, LEADER, others)]


def test_the_waits_of_all_servers_for_a_storage_add_up_and_hidden_storages_stay_hidden() -> None:
    own = {(waits.STORAGE, 1): 0.2, (waits.STORAGE_REQUESTS, 1): 0.1, (waits.STORAGE, 2): 9.0}
    assert shown({"a:1": own}) == []
    throttled = {**own, (waits.RETRIES, 1): 3.0, (waits.THROTTLED, 1): 2.0}
    assert shown({"a:1": own, "b:1": throttled, LEADER: own}) == [
        "s3://lake: 2.0 s a request, 0.6 at a time, 3.0 retries/s, 2.0 of them after throttling"
    ]


def test_a_busy_process_is_named_in_place_of_its_disk() -> None:
    disk = {(waits.DISK, 0): 4.0, (waits.DISK_REQUESTS, 0): 200.0, (waits.PROCESSOR, 0): 0.5, (waits.PROCESSOR, 9): 0.5}
    assert shown({"a:1": disk, "b:1": {**disk, (waits.PROCESSOR, 9): 0.95}, LEADER: {(waits.PROCESSOR, 0): 0.9}}) == [
        "the leader m:19998: busy 90 % of the time, on one core",
        "the processor of the worker b:1: busy 95 % of the time, on one core",
        "the disk of the worker a:1: 20 ms a request, 4.0 at a time",
    ]


def test_a_busy_mount_is_named_until_its_reports_end() -> None:
    (mounts := BusyMounts()).add("g1", 250, 0)
    assert shown({}, *mounts.recent(10_000)) == ["a mounted folder on g1: busy 100 % of the time, on one core"]
    assert mounts.recent(BUSY_MOUNT_KEPT_MS) == []


def test_a_wait_is_forgotten_one_window_after_its_end() -> None:
    rates, key = waits.Rates(), (waits.STORAGE, 1)
    loads = [rates.after(second, {key: 2.0 * min(second, 20)}).get(key, 0) for second in range(31)]
    assert (loads[1], loads[20], loads[25], loads[30]) == (0.2, 2, 1, 0)
