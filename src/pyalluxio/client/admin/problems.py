"""The list of a cluster's problems, as `status`, `info doctor`, `process status`, the pages and the alerts show it.

Each master finds the problems that it can see (`web/views/problems.py`): those of its own disks and, while it leads,
those of files and of the other hosts. It returns them with its view of the quorum, which every master answers,
also one that refuses all other calls. `merged` makes one list of them.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import TYPE_CHECKING, Any, NamedTuple

if TYPE_CHECKING:
    from pyalluxio.client.admin.quorum import QuorumView

# An error loses data or fails calls now. A warning needs attention, but the cluster does its work.
ERROR, WARNING = "error", "warning"
NO_LEADER, UNREACHED_MASTERS, WITHOUT_ACCESS = "no-leader", "unreached-masters", "workers-without-access"
NO_WORKERS, UNREACHED_WORKERS, CERTIFICATE_EXPIRES = "no-workers", "unreached-workers", "certificate-expires"
SETTINGS_PENDING, MIXED_VERSIONS = "settings-pending", "mixed-versions"


class Problem(NamedTuple):
    """One problem of a cluster.

    kind      a stable name for scripts, such as `lost-files`
    severity  ERROR or WARNING
    text      what is wrong, with the values
    fix       the next step; "" if the text says it
    subject   the RPC address of the master that it concerns; "" for the cluster as a whole
    link      the path of the leader's page with details, or ""
    servers   the RPC addresses of the masters or workers that the next step is about; for other processes, their hosts
    """

    kind: str
    severity: str
    text: str
    fix: str = ""
    subject: str = ""
    link: str = ""
    servers: tuple[str, ...] = ()

    @classmethod
    def of(cls, data: Mapping[str, Any]) -> Problem:
        """Return the problem that a command has printed as JSON; keys of newer versions are ignored."""
        texts: list[Any] = [str(data.get(name, "")) for name in cls._fields[:-1]]
        return cls._make((*texts, tuple(map(str, data.get("servers") or ()))))

    def line(self) -> str:
        return f"{self.severity.upper()}: {self.text} {self.fix}".rstrip()


def merged(problems: Iterable[Problem], *, has_leader: bool) -> tuple[Problem, ...]:
    """Return the problems that several masters report, errors first, and each kind once for each subject.

    has_leader  whether a leader is known. A master that is cut off from it reports that there is none, which is wrong.
    """
    unique: dict[tuple[str, str], Problem] = {}
    for problem in problems:
        if not (has_leader and problem.kind == NO_LEADER):
            unique.setdefault((problem.kind, problem.subject), problem)
    return tuple(sorted(unique.values(), key=lambda problem: problem.severity != ERROR))


def reported(view: QuorumView) -> tuple[Problem, ...] | None:
    """Return the problems in the masters' answers; None if they are unknown.

    Official and older masters do not report problems. While one of them leads, an empty list would be misleading.
    """
    leader = view.of_leader
    answers = [answer for answer in view.answers.values() if answer.HasField("problems")]
    answers.sort(key=lambda answer: answer is not leader)
    rows = (row for answer in answers for row in answer.problems.problems)
    problems = (Problem.of({name: getattr(row, name) for name in Problem._fields}) for row in rows)
    is_known = bool(answers) and (leader is None or leader is answers[0])
    return merged(problems, has_leader=leader is not None) or (() if is_known else None)
