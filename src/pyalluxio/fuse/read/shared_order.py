"""Prefetching in listed order, for a mount with several processes.

A client guesses the next files from what it has listed and opened (`client/read/predictors/read_order.py`). Here one
process has the listing of a directory, and each sees only some of the opens, among which no order shows. So the first
process guesses for all:

1. Every process sends it the paths of its listings, and writes down its opens (`recent_opens`).
2. A process that has read a small file from the storage says so. The first one reads the opens of all, and guesses.
3. It sends each guessed file to the process that will get its open, whose client has it fetched as usual.

With `impersonate`, each user has an order of their own, and their guesses are fetched by their own clients.
"""

from __future__ import annotations

from collections import defaultdict, deque
from collections.abc import Awaitable, Callable, Iterable, Sequence
from functools import partial

from pyalluxio.client.file_system import AsyncFileSystem
from pyalluxio.client.read.predictors.interface import Guess, GuessedFiles, GuessedTables
from pyalluxio.client.read.predictors.read_order import ReadOrder
from pyalluxio.client.read.prefetching import Prefetcher
from pyalluxio.client.read.scheduler import GUESSED_FILES_MAX, WRONG_AFTER_OPENS
from pyalluxio.concurrency.background import BackgroundTasks
from pyalluxio.errors import AlluxioError
from pyalluxio.fuse.kernel.refusals import Refused
from pyalluxio.fuse.kernel.routing import owner_of_path
from pyalluxio.fuse.kernel.siblings import Siblings
from pyalluxio.fuse.read.recent_opens import RecentOpens

# Each report of a miss costs the first process time, and those of a shuffled reader lead to nothing. So after each 16
# misses without a guess, a process leaves out one more between two reports, up to 7. The opens are all evaluated.
MISSES_PER_STEP, UNREPORTED_MAX = 16, 7
_FIRST, _PREFETCH = 0, "prefetch"


class SharedOrders:
    """Connects the clients of one process to the guesses of the first.

    prefix  the mounted path, with a slash at its end
    log_in  makes the client of a user, and calls `attach` for it
    """

    def __init__(
        self, siblings: Siblings, opens: RecentOpens, prefix: str, log_in: Callable[[str], Awaitable[object]]
    ) -> None:
        self._opens = opens
        self._siblings = siblings
        self._prefix = prefix
        self._log_in = log_in
        self._orders: dict[str, _OwnOrder] = {}  # by user
        self._guessers: dict[str, _Guesser] = {}
        self._logins = BackgroundTasks(expected=(AlluxioError, Refused))
        siblings.handle(_PREFETCH, self._receive)

    def attach(self, user: str, fs: AsyncFileSystem) -> None:
        """Take over the guesses of a client that has not read anything yet."""
        if self._siblings.others:
            fs.prefetcher.order = self._orders[user] = _OwnOrder(self, user, fs.prefetcher)
            if self._siblings.number == _FIRST:
                self._guessers[user] = _Guesser(self, user, fs)

    async def aclose(self) -> None:
        """End the logins and listings that are under way."""
        await self._logins.close()
        for guesser in self._guessers.values():
            await guesser.close()

    def note_open(self, user: str, path: str) -> None:
        self._opens.add(self._siblings.number, user, path)

    def tell_guesser(self, user: str, method: Callable[..., None], *arguments: object) -> None:
        """Call a method of a user's `_Guesser`, in the first process."""
        self._siblings.hint(_FIRST, _PREFETCH, user, True, method, arguments)

    def tell_owners(self, user: str, method: Callable[..., None], paths: Iterable[str]) -> None:
        """Call a method of a user's `_OwnOrder` in each process that has some of these paths, with those."""
        by_owner: defaultdict[int, list[str]] = defaultdict(list)
        for path in paths:
            by_owner[owner_of_path(path.removeprefix(self._prefix), self._siblings.count)].append(path)
        for owner, own_paths in by_owner.items():
            self._siblings.hint(owner, _PREFETCH, user, False, method, (own_paths,))

    def catch_up(self) -> None:
        """Show the guessers the latest opens of all processes."""
        opens, is_complete = self._opens.take()
        for guesser in () if is_complete else self._guessers.values():
            guesser.forget_guesses()
        for user, path in opens:
            if user in self._guessers:
                self._guessers[user].note_open(path)

    def _receive(self, user: str, is_for_guesser: bool, method: Callable[..., None], arguments: tuple[object]) -> None:
        def call() -> None:
            method((self._guessers if is_for_guesser else self._orders)[user], *arguments)

        async def log_in_and_call() -> None:
            await self._log_in(user)
            call()

        if user in self._orders:
            call()
        else:
            self._logins.start(log_in_and_call(), f"login of {user} for prefetching")


class _OwnOrder(ReadOrder):
    """Takes the place of a client's order. It guesses nothing itself: guesses arrive later, as messages."""

    def __init__(self, shared: SharedOrders, user: str, prefetcher: Prefetcher) -> None:
        super().__init__()
        self._shared = shared
        self._user = user
        self._prefetcher = prefetcher
        self._opened: deque[str] = deque(maxlen=GUESSED_FILES_MAX)  # an open may overtake its guess
        self._miss_count = self._unreported_count = 0  # since the last guess, and since the last report

    def add_listing(self, paths: Sequence[str], *, is_continued: bool = False) -> None:
        if paths:
            self._shared.tell_guesser(self._user, _Guesser.note_listing, list(paths), is_continued)

    def add_open(self, path: str) -> None:
        self._opened.append(path)
        self._shared.note_open(self._user, path)

    def after_whole_read(self, now_s: float) -> GuessedFiles:
        if self._unreported_count < min(self._miss_count // MISSES_PER_STEP, UNREPORTED_MAX):
            self._unreported_count += 1
        else:
            self._unreported_count = 0
            self._shared.tell_guesser(self._user, _Guesser.guess_files)
        self._miss_count += 1
        return GuessedFiles([], _ignore)

    def guess(self, count_max: int, *, in_any_order: bool = False) -> list[str]:
        self._shared.tell_guesser(self._user, _Guesser.guess_tables, count_max)
        return []

    def fetch_files(self, paths: list[str]) -> None:
        self._miss_count = 0
        self._prefetcher.scheduler.catch_up()
        self._prefetcher.schedule(GuessedFiles([path for path in paths if path not in self._opened], _ignore))

    def fetch_tables(self, paths: list[str]) -> None:
        self._prefetcher.schedule(GuessedTables([path for path in paths if path not in self._opened]))

    def give_up(self, paths: list[str]) -> None:
        for path in paths:
            self._prefetcher.scheduler.release(path)


class _Guesser(Prefetcher):
    """The order of one user in all processes. It limits and judges its guesses as a `Scheduler` does its own."""

    def __init__(self, shared: SharedOrders, user: str, fs: AsyncFileSystem) -> None:
        super().__init__(fs.context, fs.configuration)
        self._shared = shared
        self._user = user
        self._open_count = 0
        self._guessed: dict[str, tuple[int, GuessedFiles]] = {}  # each with the opens before it

    def note_listing(self, paths: list[str], is_continued: bool) -> None:
        self.order.add_listing(paths, is_continued=is_continued)

    def note_open(self, path: str) -> None:
        self._open_count += 1
        self.order.add_open(path)
        if path in self._guessed:
            self._guessed.pop(path)[1].on_outcome(True)

    def forget_guesses(self) -> None:
        """Give up all guesses, of which it is unknown whether they were right."""
        self._shared.tell_owners(self._user, _OwnOrder.give_up, self._guessed)
        self._guessed.clear()

    def guess_files(self) -> None:
        self._shared.catch_up()
        oldest_count = self._open_count - WRONG_AFTER_OPENS
        wrong = [path for path, (open_count, _) in self._guessed.items() if open_count <= oldest_count]
        for path in wrong:
            self._guessed.pop(path)[1].on_outcome(False)
        self._shared.tell_owners(self._user, _OwnOrder.give_up, wrong)
        self.schedule(self.order.after_whole_read(self._context.clock()))

    def guess_tables(self, count_max: int) -> None:
        self._shared.catch_up()
        self.schedule(GuessedTables(self.order.guess(count_max, in_any_order=True)))

    def schedule(self, guess: Guess) -> None:
        tell_owners = partial(self._shared.tell_owners, self._user)
        if isinstance(guess, GuessedTables):
            tell_owners(_OwnOrder.fetch_tables, guess.paths)
        elif isinstance(guess, GuessedFiles):
            new = [path for path in guess.paths if path not in self._guessed]
            if len(new) >= len(guess.paths) // 4:  # so that several share a message
                new = new[: GUESSED_FILES_MAX - len(self._guessed)]
                self._guessed.update(dict.fromkeys(new, (self._open_count, guess)))
                tell_owners(_OwnOrder.fetch_files, new)
        self._list_next_page()


def _ignore(was_opened: bool) -> None:
    """The guesser sees the outcome among the opens."""
