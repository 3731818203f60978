"""House rules that no linter knows; each failure names the file and the rule."""

from __future__ import annotations

import ast
import gc
import re
import subprocess
from collections import defaultdict
from collections.abc import Iterator
from functools import cache
from graphlib import TopologicalSorter
from pathlib import Path

import grimp
import pytest

ROOT = Path(__file__).resolve().parents[2]
GENERATED = ROOT / "src/pyalluxio/wire/gen"
LINES_MAX = 900

BINARY = {".binpb", ".png", ".webp", ".ico", ".woff2", ".gz", ".bin"}
# Folders of the machines this was written on, and words that mark unfinished work. Written in two halves, or this file
# would break its own rule.
FORBIDDEN = {
    "an absolute path of a developer's machine": re.compile(r"/(?<![\w.]/)(?:wo" + r"rk|Us" + r"ers)/"),
    "a mark of unfinished work": re.compile(r"\b(?:TO" + r"DO|FIX" + r"ME|XX" + r"X)\b"),
}
NAMES_FORBIDDEN = re.compile(r"^(utils|helpers?|managers?|base|impl|misc|common)\.py$")
CLAIMING_CALLS = re.compile(r"^pytest\.(raises|warns|fail)$|\.assert_\w+$")
CLAIMING_METHODS = re.compile(r"_?(check|require|until|wait|agree)")
# For each job that has one way: what to use, how the other ways look, and how many of those have a reason to stay.
OTHER_WAYS = {
    "a required argument of the constructor": (r"^ +self\.[a-z]\w*: Callable\b.* = ", 6),
    "BackgroundTasks": (r"add_done_callback\([\w.]+\.(?:discard|remove)\)", 2),  # both hold futures of threads
    "BoundedMap": (r"\.popitem\((?:last=)?False\)|(?:\.pop\(|del [\w.]+\[)next\(iter\(", 14),
    "a class of errors": (r" in str\((?:error|failure|problem)\)", 0),
    "client/read/routes.py": (r"\bhits\.look_up\(", 1),
}

Function = ast.FunctionDef | ast.AsyncFunctionDef


@cache
def source_files() -> list[Path]:
    """Return the Python files that people write."""
    folders = [ROOT / name for name in ("src", "tests", "tools", "bench")]
    files = [file for folder in folders for file in sorted(folder.rglob("*.py"))]
    return [file for file in files if GENERATED not in file.parents and "__pycache__" not in file.parts]


@cache
def program_files() -> list[Path]:
    return [file for file in source_files() if ROOT / "src" in file.parents]


@cache
def written_files() -> list[Path]:
    """Return every text file of the project: what git tracks, else what lies in its folders."""
    listed = subprocess.run(["git", "-C", str(ROOT), "ls-files"], capture_output=True, text=True, check=False)
    if listed.returncode == 0 and listed.stdout:
        files = [ROOT / name for name in listed.stdout.splitlines()]
    else:
        names = ("src", "tests", "tools", "bench", "bin", "conf", "docs", "deploy")
        files = [file for name in names for file in (ROOT / name).rglob("*") if "__pycache__" not in file.parts]
        files += [file for file in ROOT.iterdir() if file.is_file()]
    return [file for file in files if file.is_file() and file.suffix not in BINARY and GENERATED not in file.parents]


@cache
def files_of_tests() -> list[Path]:
    return [file for file in source_files() if ROOT / "tests" in file.parents]


@cache
def label(file: Path) -> str:
    return str(file.relative_to(ROOT))


def trees(files: list[Path], containing: str = "") -> Iterator[tuple[str, ast.Module]]:
    """Walking all trees takes seconds, so a rule names a pattern that every file which breaks it must contain."""
    for file in files:
        if re.search(containing, file.read_text()):
            yield label(file), tree_of(file)


@cache
def tree_of(file: Path) -> ast.Module:
    return ast.parse(file.read_text(), str(file))


@pytest.fixture(scope="module", autouse=True)
def _without_collecting() -> Iterator[None]:
    """The trees are millions of objects; collecting among them takes longer than parsing, here and in later files."""
    gc.disable()
    yield
    tree_of.cache_clear()
    gc.enable()


def test_the_rules_look_at_something() -> None:
    """A moved folder would make every other test here pass without reading a line."""
    assert len(program_files()) > 50
    assert len(written_files()) > 100
    assert (ROOT / "src/pyalluxio/errors.py") in program_files()


def test_files_hold_one_idea() -> None:
    """Longer files contain a second idea, and are not read as a whole."""
    lengths = {label(file): len(file.read_text().splitlines()) for file in source_files()}
    too_long = {name: length for name, length in lengths.items() if length > LINES_MAX}
    assert not too_long


@pytest.mark.parametrize("way", OTHER_WAYS)
def test_each_job_is_done_in_one_way(way: str) -> None:
    """Every hand-made copy of a mechanism has to be understood, and corrected, by itself."""
    pattern, count_max = OTHER_WAYS[way]
    places = [label(file) for file in program_files() for _ in re.findall(pattern, file.read_text(), re.MULTILINE)]
    assert len(places) <= count_max, f"Use {way}: {places}"


def test_every_module_says_what_it_is() -> None:
    nameless = [
        name
        for name, tree in trees(source_files())
        if not name.endswith("__init__.py") and not (ast.get_docstring(tree) or "").split("\n")[0].strip()
    ]
    assert not nameless


def test_every_module_has_lazy_annotations() -> None:
    """Without it, an annotation of a type imported for type checkers only fails at import."""
    without = [
        name
        for name, tree in trees(source_files())
        if tree.body
        and not name.endswith("__init__.py")
        and not any(isinstance(node, ast.ImportFrom) and node.module == "__future__" for node in tree.body)
    ]
    assert not without


class Claims:
    """Finds out whether a function of the tests asserts anything, itself or through its helpers.

    A claim is an `assert`, a `raise AssertionError`, or a call in `CLAIMING_CALLS`. A helper function counts if it has
    a claim, whether the test calls it or passes it on, and so does a parameter named `check`. A context manager
    only sets up, so it counts only if it expects an exception from its block.
    Source text does not show the class of a method, and `cluster.start()` may assert, too. So a method counts only if
    its name is in `CLAIMING_METHODS` and a method of that name has a claim.
    """

    def __init__(self, modules: dict[str, ast.Module]) -> None:
        self._functions: dict[tuple[str, str], list[Function]] = defaultdict(list)  # by module and name
        self._methods: dict[str, list[tuple[str, Function]]] = defaultdict(list)  # by name, with their modules
        self._imports: dict[tuple[str, str], tuple[str, str]] = {}  # where a module's name comes from
        self.tests: list[tuple[str, Function]] = []
        for module, tree in modules.items():
            self._collect(module, tree)

    def _collect(self, module: str, parent: ast.AST) -> None:
        for node in ast.iter_child_nodes(parent):
            if isinstance(node, ast.ImportFrom) and node.module:
                for each in node.names:
                    self._imports[module, each.asname or each.name] = (node.module, each.name)
            elif isinstance(node, Function):
                if node.name.startswith("test_") and not is_decorated(node, "fixture"):
                    self.tests.append((module, node))
                if isinstance(parent, ast.ClassDef):
                    self._methods[node.name].append((module, node))
                elif isinstance(parent, ast.Module):
                    self._functions[module, node.name].append(node)
            elif isinstance(node, ast.ClassDef):
                self._collect(module, node)

    def has_claim(self, module: str, function: Function, seen: set[Function]) -> bool:
        seen.add(function)
        if not is_decorated(function, "contextmanager") and any(map(is_claim, function.body)):
            return True  # most tests need no walk
        nodes = [node for statement in function.body for node in ast.walk(statement)]
        if is_decorated(function, "contextmanager"):
            return any(isinstance(node, ast.With) and expects_exception(node) for node in nodes)
        if any(map(is_claim, nodes)) or calls_its_check(function, nodes):
            return True
        return any(
            helper not in seen and self.has_claim(home, helper, seen)
            for node in nodes
            for home, helper in self._helpers(module, node)
        )

    def _helpers(self, module: str, node: ast.AST) -> list[tuple[str, Function]]:
        if isinstance(node, ast.Name):
            home, name = self._imports.get((module, node.id), (module, node.id))
        elif isinstance(node, ast.Attribute):
            if CLAIMING_METHODS.match(node.attr) and node.attr in self._methods:
                return self._methods[node.attr]
            home, name = ".".join(self._imports.get((module, getattr(node.value, "id", "")), ())), node.attr
        else:
            return []
        return [(home, function) for function in self._functions.get((home, name), [])]

    def claimless_tests(self) -> list[str]:
        return [f"{module}: {test.name}" for module, test in self.tests if not self.has_claim(module, test, set())]


def is_claim(node: ast.AST) -> bool:
    if isinstance(node, ast.Assert):
        return not (isinstance(node.test, ast.Constant) and node.test.value)
    if isinstance(node, ast.Raise) and node.exc:
        return ast.unparse(node.exc).startswith("AssertionError")
    return isinstance(node, ast.Call) and bool(CLAIMING_CALLS.search(ast.unparse(node.func)))


def expects_exception(block: ast.With) -> bool:
    has_yield = any(isinstance(node, ast.Yield) for node in ast.walk(block))
    return has_yield and any(is_claim(item.context_expr) for item in block.items)


def calls_its_check(function: Function, nodes: list[ast.AST]) -> bool:
    has_parameter = any(parameter.arg == "check" for parameter in function.args.args)
    return has_parameter and any(isinstance(node, ast.Call) and ast.unparse(node.func) == "check" for node in nodes)


def is_decorated(function: Function, word: str) -> bool:
    return any(word in ast.unparse(decorator).split("(")[0] for decorator in function.decorator_list)


def test_every_test_has_a_claim() -> None:
    """A test that only calls the program passes whatever the program does, unless it raises."""
    claims = Claims({name.removesuffix(".py").replace("/", "."): tree for name, tree in trees(files_of_tests())})
    assert len(claims.tests) > 1000
    assert claims.claimless_tests() == [], "Assert the result, or call a helper that does; see `Claims`."


HELPERS = """
def verify(value): assert value
def prepare(): return 1
def again(): again()
@contextmanager
def running(): assert started(); yield
@contextmanager
def fails():
    with pytest.raises(OSError): yield
class Cluster:
    def start(self): assert self.is_up
    def check(self): assert self.is_whole
    def check_nothing(self): return
"""


@pytest.mark.parametrize(
    ("body", "is_accepted"),
    [
        ("assert prepare()", True),
        ("with pytest.raises(OSError): prepare()", True),
        ("verify(prepare())", True),
        ("checks.verify(1)", True),
        ("in_new_process(verify)", True),
        ("cluster.check()", True),
        ("with checks.fails(): prepare()", True),
        ("print(prepare())", False),
        ("assert True", False),
        ("again()", False),
        ("with running(): prepare()", False),
        ("cluster.start()", False),
        ("cluster.check_nothing()", False),
        ("program.verify(1)", False),
    ],
)
def test_what_counts_as_a_claim(body: str, is_accepted: bool) -> None:
    """A rule that accepted any call would hold for every test."""
    imports = "from tests import checks\nfrom tests.checks import again, prepare, running, verify"
    test = f"{imports}\ndef test_it():\n {body}"
    claims = Claims({"tests.checks": ast.parse(HELPERS), "tests.test_it": ast.parse(test)})
    assert claims.claimless_tests() == ([] if is_accepted else ["tests.test_it: test_it"])


def test_tests_that_run_alone_have_files_of_their_own() -> None:
    """Their files come last. In the middle of a run all processes would wait, for the longest test and for them."""
    mark = "@pytest.mark.alone" + "\n"
    assert [label(file) for file in source_files() if mark in file.read_text()] == []


def test_no_test_file_is_imported() -> None:
    """It could not be changed or deleted by itself. What tests share belongs in tests/support."""
    found = [
        f"{name}:{node.lineno}"
        for name, tree in trees(sorted({*source_files()} - {*program_files()}), r"test_\w*+(?!\()")
        for node in ast.walk(tree)
        if isinstance(node, ast.Import | ast.ImportFrom) and re.search(r" tests\b.*\btest_", ast.unparse(node))
    ]
    assert not found


def test_no_error_is_swallowed() -> None:
    """`except Exception: pass` turns a bug into `it is slow`."""
    broad = {"Exception", "BaseException"}
    found = []
    for name, tree in trees(source_files(), r"Exception\b|except *:"):
        for node in ast.walk(tree):
            if isinstance(node, ast.ExceptHandler):
                caught = {part.id for part in ast.walk(node.type) if isinstance(part, ast.Name)} if node.type else broad
                does_nothing = all(isinstance(statement, ast.Pass | ast.Continue) for statement in node.body)
                if caught & broad and does_nothing:
                    found.append(f"{name}:{node.lineno}")
            if (
                isinstance(node, ast.Call)
                and isinstance(node.func, ast.Attribute)
                and node.func.attr == "suppress"
                and any(isinstance(argument, ast.Name) and argument.id in broad for argument in node.args)
            ):
                found.append(f"{name}:{node.lineno}")
    assert not found


def test_tests_do_not_sleep() -> None:
    """A sleep is too short on a slow machine and too long on every other; waiting.py waits for conditions."""
    found = []
    for name, tree in trees(files_of_tests(), r"\.sleep\("):
        # In the simulation a sleep moves the virtual clock.
        if name == "tests/support/waiting.py" or name.startswith("tests/sim/"):
            continue
        for node in ast.walk(tree):
            if isinstance(node, ast.Call) and isinstance(node.func, ast.Attribute) and node.func.attr == "sleep":
                seconds = node.args[0] if node.args else None
                # `sleep(0)` lets other tasks run, `sleep(3600)` is a task that must be cancelled: neither is a wait.
                value = seconds.value if isinstance(seconds, ast.Constant) else None
                if not (isinstance(value, int | float) and (value == 0 or value >= 60)):
                    found.append(f"{name}:{node.lineno}")
    assert not found


def test_the_program_prints_only_in_its_command_line() -> None:
    """A print in a server goes to a file without readers; the log has levels and rotation."""
    found = [
        f"{name}:{node.lineno}"
        for name, tree in trees(program_files(), r"print\(")
        if "/cli/" not in name
        for node in ast.walk(tree)
        if isinstance(node, ast.Call) and isinstance(node.func, ast.Name) and node.func.id == "print"
    ]
    assert not found


def test_every_connection_knows_of_tls() -> None:
    """One that was opened without a thought of it works in every test but those with certificates."""
    found = []
    for name, tree in trees(program_files(), r"(Channel|ChannelOptions|insecure_channel)\("):
        for node in ast.walk(tree):
            if not isinstance(node, ast.Call) or name == "src/pyalluxio/wire/auth/tls.py":
                continue
            called = node.func.attr if isinstance(node.func, ast.Attribute) else getattr(node.func, "id", "")
            is_thoughtless = called == "ChannelOptions" and "tls" not in {each.arg for each in node.keywords}
            if called in ("insecure_channel", "Channel") and "options" not in ast.dump(node).lower():
                is_thoughtless = True
            # An object that is made without options has them from its maker.
            if is_thoughtless and ast.unparse(node) != "ChannelOptions()":
                found.append(f"{name}:{node.lineno}")
    assert not found


def test_no_file_is_named_after_nothing() -> None:
    """`utils.py` is where the second idea of every other file goes."""
    assert not [label(file) for file in program_files() if NAMES_FORBIDDEN.match(file.name)]


@pytest.mark.parametrize("what", FORBIDDEN)
def test_no_forbidden_words(what: str) -> None:
    found = []
    for file in written_files():
        if file == Path(__file__).resolve():
            continue
        text = file.read_text(errors="replace")
        found += [f"{label(file)}: {match.group()}" for match in FORBIDDEN[what].finditer(text)]
    assert not found


def test_pages_about_the_inside_name_the_files_that_there_are() -> None:
    """Who follows a page to a file that has gone, or finds one that no page explains, stops reading pages."""
    existing = {file.name for file in source_files()}
    for page in (ROOT / "docs/architecture.md", *(ROOT / "docs/internals").glob("*.md")):
        named = set(re.findall(r"\b\w+\.py\b", page.read_text()))
        assert named <= existing, f"{label(page)} names {sorted(named - existing)}"
        if page.name == "journal.md":
            modules = {
                file.name for name in ("raft", "journal") for file in (ROOT / "src/pyalluxio" / name).rglob("[a-z]*.py")
            }
            assert modules <= named, f"{label(page)} does not explain {sorted(modules - named)}"


def test_shell_scripts_can_be_run() -> None:
    """A script that lost its executable bit works for the one who calls it with sh."""
    scripts = [file for file in written_files() if file.read_bytes()[:2] == b"#!"]
    assert scripts
    assert not [label(file) for file in scripts if not file.stat().st_mode & 0o100]


def test_no_modules_import_each_other() -> None:
    """Modules in a cycle can only be understood together, even if one import is late or only for types."""
    graph = grimp.build_graph("pyalluxio", cache_dir=None)
    modules = {name for name in graph.modules if not graph.find_children(name)}
    imports = {name: graph.find_modules_directly_imported_by(name) & modules for name in modules}
    # The sorter raises CycleError, which names the modules of a cycle.
    assert len(list(TopologicalSorter(imports).static_order())) == len(modules) > 50
