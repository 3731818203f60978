"""The supervisor of a mount: it keeps /dev/fuse and the mount's state open, and replaces the process that serves them.

It runs as a script with the standard library alone, so that it is small, and needs no file of the installation after
its start. It outlives upgrades, so later versions have to keep its messages. Those are JSON on a pair of sockets:

    process                              supervisor
    prepared    it could serve      ->
                                    <-   go          with /dev/fuse, once the process before has ended
    ready       it serves           ->               the first process mounts, and sends /dev/fuse with this
    failed      why it cannot start ->
                                    <-   hand_over   end with the code HANDED_OVER when no file would be lost
    refused     why it has not      ->
    alive       its loop runs       ->               it is killed if the next one takes longer than this one says
    copy        a numbered file     <->              to keep open; without a descriptor: to close. Sent back before `go`

`alluxio fuse upgrade` writes its request into the mailbox, an anonymous file that it opens through /proc, and sends
SIGUSR1. So only a process that could debug the supervisor can give it a command to run.
"""

from __future__ import annotations

import contextlib
import json
import os
import resource
import select
import signal
import socket
import sys
import time

TYPE_CHECKING = False  # not from `typing`, which would add to the memory of every mount
if TYPE_CHECKING:
    from typing import Any

    Message = dict[str, Any]

HANDED_OVER = 75
MAILBOX = "alluxio-upgrade"
MESSAGE_BYTES_MAX = 1 << 16
REQUEST_OFFSET, ANSWER_OFFSET = 0, MESSAGE_BYTES_MAX
STOP_SIGNALS = (signal.SIGTERM, signal.SIGINT, signal.SIGHUP)
SIGNALS = (*STOP_SIGNALS, signal.SIGUSR1)
# The mount ends when a start has failed after each of these pauses, or after so many crashes without a calm period.
START_PAUSES_S = (0.0, 0.5, 1.0, 2.0, 4.0)
CRASHES_MAX, CALM_S = 20, 60.0
# For restoring the state, and for answering `hand_over` after its own time.
STEP_TIMEOUT_S = 60.0
# A silence is counted in steps of at most this length, so that the time of a frozen container does not count.
SILENCE_STEP_S = 5.0
# Of the limit of open files, so many are not used for copies.
SPARE_DESCRIPTORS = 64


def send(channel: socket.socket, kind: str, descriptors: tuple[int, ...] = (), **fields: object) -> bool:
    """Send a message; return whether that succeeded. If the other side has ended, the next `receive` shows that."""
    try:
        socket.send_fds(channel, [json.dumps({"kind": kind, **fields}).encode()], descriptors)
    except OSError:
        return False
    return True


def receive(channel: socket.socket) -> Message:
    """Return the next message, with its `descriptors`; one of the kind "ended" if the other side has ended."""
    try:
        data, descriptors, _, _ = socket.recv_fds(channel, MESSAGE_BYTES_MAX, 1)
    except ConnectionResetError:  # it has left a message unread; its own ones still follow
        return receive(channel)
    for descriptor in descriptors:
        os.set_inheritable(descriptor, False)
    return {**json.loads(data), "descriptors": descriptors} if data else {"kind": "ended"}


def post(mailbox: int, offset: int, message: Message) -> None:
    """Write a request or an answer into the mailbox."""
    os.pwrite(mailbox, json.dumps(message).encode() + b"\0", offset)


def posted(mailbox: int, offset: int) -> Message:
    """Return the request or the answer in the mailbox; an empty one if there is none, or it is being written."""
    try:
        return dict(json.loads(os.pread(mailbox, MESSAGE_BYTES_MAX, offset).partition(b"\0")[0]))
    except (ValueError, TypeError):
        return {}


def ending(pid: int, code: int) -> str:
    """Return the sentence about a process that has ended with this code, or by the signal with its negative."""
    return f"Process {pid} ended with " + (f"signal {-code}." if code < 0 else f"exit code {code}.")


class _Failed(Exception):
    """A new process does not serve; the text says why."""


class _Process:
    """A child that serves the mount, or is about to."""

    def __init__(self, pid: int, channel: socket.socket) -> None:
        self.pid = pid
        self.channel = channel
        self.code: int | None = None
        self.has_hung_up = False
        self.silence_left_s: float | None = None  # None: it is not watched

    def signal(self, number: int) -> None:
        if self.code is None:
            with contextlib.suppress(ProcessLookupError):
                os.kill(self.pid, number)

    def wait(self) -> int:
        """Return its exit code, or the negative number of the signal that has ended it."""
        if self.code is None:
            self.code = os.waitstatus_to_exitcode(os.waitpid(self.pid, 0)[1])
            self.channel.close()
        return self.code

    def kill(self) -> None:
        self.signal(signal.SIGKILL)
        self.wait()

    def ending(self) -> str:
        return ending(self.pid, self.wait())


class _Supervisor:
    """A `program` is the command of `alluxio` with its variables. `memory` are the descriptors to pass on."""

    def __init__(self, settings: Message) -> None:
        self._folder, self._log_file = settings["folder"], settings["log"]
        self._program, self._memory = settings["program"], settings["memory"]
        self._start_timeout_s = settings["start_timeout_s"]
        self._serving = _Process(settings["pid"], socket.socket(fileno=settings["channel"]))
        self._serving.channel.set_inheritable(False)
        self._mailbox: int = settings["mailbox"]
        os.set_inheritable(self._mailbox, False)
        self._fuse, self._device = -1, ""
        self._copies: dict[int, int] = {}
        files_max = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
        resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))
        self._copies_max = files_max - SPARE_DESCRIPTORS
        self._is_stopping = False
        self._signals, wakeup = os.pipe2(os.O_NONBLOCK | os.O_CLOEXEC)
        signal.set_wakeup_fd(wakeup, warn_on_full_buffer=False)
        for number in SIGNALS:
            signal.signal(number, self._on_signal)
        signal.pthread_sigmask(signal.SIG_UNBLOCK, SIGNALS)

    def run(self) -> int:
        """Supervise until the mount ends; return the exit code."""
        while (message := self._next(self._serving, None)) is None:
            pass
        if message["kind"] != "ready":  # it has reported the reason itself
            code = self._serving.wait()
            return code if code >= 0 else 128 - code
        (self._fuse,), self._device = message["descriptors"], message["device"]
        self._notify_systemd()
        crashes, crashed_s = 0, 0.0
        while True:
            self._watch()
            if self._serving.wait() == 0:
                return 0
            if self._is_stopping:
                return self._unmount()
            crashes, crashed_s = crashes + 1 if time.monotonic() - crashed_s < CALM_S else 1, time.monotonic()
            try:
                if crashes >= CRASHES_MAX:
                    raise _Failed(f"Its process has crashed {crashes} times in a row. {self._serving.ending()}")
                self._log("WARNING", f"{self._serving.ending()} A new one continues the mount.")
                self._restart()
            except _Failed as failure:
                return self._unmount() if self._is_stopping else self._give_up(str(failure))

    def _on_signal(self, number: int, _: object) -> None:
        if number in STOP_SIGNALS:
            self._is_stopping = True
            self._serving.signal(signal.SIGTERM)

    def _next(self, process: _Process, timeout_s: float | None) -> Message | None:
        """Return the next message of a process; None after a signal, `copy` or `alive`, or when the time is up."""
        poll, senders = select.poll(), {process} if self._serving.has_hung_up else {process, self._serving}
        for source in (self._signals, *(each.channel.fileno() for each in senders)):
            poll.register(source, select.POLLIN)
        ready = dict(poll.poll(None if timeout_s is None else min(max(0.0, timeout_s), 3600) * 1000))
        if self._signals in ready:
            os.read(self._signals, 4096)
        messages = {each: self._receive(each) for each in senders if each.channel.fileno() in ready}
        return messages.get(process)

    def _receive(self, process: _Process) -> Message | None:
        message = receive(process.channel)
        process.has_hung_up = message["kind"] == "ended"
        if message["kind"] == "alive":
            process.silence_left_s = message["within_s"]
            return None
        if message["kind"] != "copy":
            return message
        if message["number"] in self._copies:
            os.close(self._copies.pop(message["number"]))
        for descriptor in message["descriptors"]:
            if len(self._copies) < self._copies_max:
                self._copies[message["number"]] = descriptor
            else:
                os.close(descriptor)
        return None

    def _answer_of(self, process: _Process, timeout_s: float) -> Message:
        """Return the next message of a process. Raises _Failed: none came in time, or the mount is to stop."""
        ends_s = time.monotonic() + timeout_s
        while not self._is_stopping and time.monotonic() < ends_s:
            if (message := self._next(process, ends_s - time.monotonic())) is not None:
                return message
        late = f"Process {process.pid} did not answer within {timeout_s:g} s."
        raise _Failed("The mount is being stopped." if self._is_stopping else late)

    def _watch(self) -> None:
        """Carry out upgrades until the serving process has ended."""
        while self._serving.code is None:
            request = posted(self._mailbox, REQUEST_OFFSET)
            if request and request.get("id") != posted(self._mailbox, ANSWER_OFFSET).get("id"):
                post(self._mailbox, ANSWER_OFFSET, {"id": request.get("id"), **self._upgrade(request)})
            elif (message := self._next_unless_hung()) is not None and message["kind"] == "ended":
                return

    def _next_unless_hung(self) -> Message | None:
        """Like `_next` for the serving process, which is killed if it has been silent for too long."""
        process = self._serving
        if process.silence_left_s is None:
            return self._next(process, None)
        step_s, began_s = min(process.silence_left_s, SILENCE_STEP_S), time.monotonic()
        before_s = process.silence_left_s = process.silence_left_s - step_s
        message = self._next(process, step_s)
        if process.silence_left_s == before_s:  # no `alive` has come
            process.silence_left_s += max(0.0, step_s - (time.monotonic() - began_s))
        if message is None and process.silence_left_s <= 0:
            self._log("ERROR", f"Process {process.pid} has hung for longer than hang_timeout, and is killed.")
            process.silence_left_s = None
            process.signal(signal.SIGKILL)
        return message

    def _restart(self) -> None:
        reason = ""
        for pause_s in START_PAUSES_S:
            if self._is_stopping:
                break
            time.sleep(pause_s)
            try:
                self._start(self._program, None)
                return
            except _Failed as failure:
                reason = str(failure)
                self._log("ERROR", f"A new process did not start: {reason}")
        raise _Failed(f"A new process did not start in {len(START_PAUSES_S)} attempts. {reason}")

    def _upgrade(self, request: Message) -> Message:
        try:
            if request["device"] != self._device:
                raise _Failed("Its supervisor runs in another container. Run the command there.")
            self._start(request["program"], request)
        except (_Failed, KeyError, TypeError) as failure:
            self._log("WARNING", f"The mount was not upgraded: {failure}")
            return {"error": str(failure)}
        self._program = request["program"]
        return {"pid": self._serving.pid}

    def _start(self, program: Message, upgrade: Message | None) -> None:
        """Let a new process serve. For an upgrade, the old one continues until the new one is prepared."""
        process = self._spawn(program, ["--upgrade"] if upgrade else [])
        try:
            self._expect(process, "prepared", self._start_timeout_s)
            if upgrade:
                self._end_serving(upgrade["wait_s"], is_forced=upgrade["force"])
            for number, descriptor in self._copies.items():
                if not send(process.channel, "copy", (descriptor,), number=number):
                    raise _Failed(f"Process {process.pid} did not take the open files.")
            send(process.channel, "go", (self._fuse,), device=self._device)
            self._expect(process, "ready", STEP_TIMEOUT_S)
        except BaseException:
            process.kill()
            raise
        self._serving = process
        if self._is_stopping:
            process.signal(signal.SIGTERM)
        self._collect_orphans()

    def _collect_orphans(self) -> None:
        """As the first process of a container, the supervisor inherits the children of those that have ended."""
        while (ended := os.waitid(os.P_ALL, 0, os.WEXITED | os.WNOHANG | os.WNOWAIT)) is not None:
            if ended.si_pid == self._serving.pid:
                return
            os.waitpid(ended.si_pid, 0)

    def _spawn(self, program: Message, flags: list[str]) -> _Process:
        ours, theirs = socket.socketpair(type=socket.SOCK_SEQPACKET)
        ours.settimeout(STEP_TIMEOUT_S)
        with theirs:
            theirs.set_inheritable(True)
            try:
                pid = _run(program, ["fuse", "continue", *flags, *map(str, (theirs.fileno(), *self._memory))])
            except OSError as error:
                ours.close()
                raise _Failed(f"Cannot run {program['command'][0]}: {error.strerror}.") from None
        return _Process(pid, ours)

    def _expect(self, process: _Process, kind: str, timeout_s: float) -> None:
        message = self._answer_of(process, timeout_s)
        if message["kind"] != kind:
            raise _Failed(process.ending() if message["kind"] == "ended" else message.get("reason"))

    def _end_serving(self, wait_s: float, *, is_forced: bool) -> None:
        process = self._serving
        send(process.channel, "hand_over", wait_s=wait_s, force=is_forced)
        try:
            self._expect(process, "ended", wait_s + STEP_TIMEOUT_S)
        except _Failed:
            if not is_forced or self._is_stopping:
                raise
            process.signal(signal.SIGKILL)
            while self._answer_of(process, STEP_TIMEOUT_S)["kind"] != "ended":
                pass
        if process.wait() == 0:
            raise _Failed("The folder was unmounted meanwhile.")

    def _give_up(self, reason: str) -> int:
        """End the mount, but leave it in place: programs must not write into the folder below it."""
        text = f"The mount at {self._folder} ends, and its programs get errors. {reason} Correct that, and mount again."
        self._log("ERROR", text)
        with contextlib.suppress(OSError):
            if not os.path.samestat(os.fstat(2), os.stat(self._log_file)):  # noqa: PTH116 - pathlib takes memory
                os.write(2, f"{text}\n".encode(errors="replace"))  # in the foreground
        return 1

    def _unmount(self) -> int:
        """Do what the serving process would have done on the signal to stop."""
        with open("/proc/self/mountinfo", "rb") as table:  # noqa: PTH123
            is_mounted = any(line.split()[2] == self._device.encode() for line in table)
        os.close(self._fuse)
        if is_mounted:
            with contextlib.suppress(OSError):
                os.waitpid(_run(self._program, ["fuse", "unmount", self._folder]), 0)
        return 1

    def _notify_systemd(self) -> None:
        if address := os.environ.get("NOTIFY_SOCKET"):
            try:
                with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK) as channel:
                    channel.sendto(b"READY=1", "\0" + address[1:] if address.startswith("@") else address)
            except OSError as error:
                self._log("WARNING", f"Cannot notify systemd at {address}: {error}")

    def _log(self, level: str, text: str) -> None:
        """Append a line to the mount's log, which the serving process may have rotated."""
        now = time.time()
        moment = f"{time.strftime('%Y-%m-%d %H:%M:%S', time.localtime(now))},{int(now % 1 * 1000):03d}"
        line = f"{moment} {level:5} pyalluxio.processes.mount_supervisor - {' '.join(text.splitlines())}\n"
        with contextlib.suppress(OSError), open(self._log_file, "ab") as file:  # noqa: PTH123
            file.write(line.encode(errors="replace"))


def _run(program: Message, arguments: list[str]) -> int:
    """Start `alluxio` with these arguments; return its process id. A variable without a value is removed."""
    variables = {name: value for name, value in {**os.environ, **program["variables"]}.items() if value is not None}
    return os.posix_spawn(program["command"][0], [*program["command"], *arguments], variables)


if __name__ == "__main__":
    sys.exit(_Supervisor(json.loads(sys.argv[1])).run())
