"""Files and folders on pages: what a visitor sees of them, and that nothing in them can harm who looks."""

from __future__ import annotations

import asyncio
import re
import time
from collections.abc import Iterator
from contextlib import contextmanager
from html import unescape
from pathlib import Path
from typing import Any
from urllib.parse import quote

import pytest
from msgspec.structs import replace

from pyalluxio.client.file_info import file_info
from pyalluxio.errors import AccessDenied, NotLeader, ResourceExhausted
from pyalluxio.journal.entries import LOST, PERSISTED, UpdateInodeDirectoryEntry, UpdateInodeEntry
from pyalluxio.master.metastore.store import LmdbStore
from pyalluxio.master.ops.context import BlockLocation, ReadContext
from pyalluxio.master.state.tx import EDGES, INODES
from pyalluxio.web.auth.visitor import VISITOR
from pyalluxio.web.sources import contents
from pyalluxio.web.sources.contents import Contents
from pyalluxio.wire.gen.common_pb2 import WorkerNetAddress
from pyalluxio.wire.gen.file_system_master_pb2 import FileInfo
from tests.support.master.namespace import BLOCK
from tests.support.web.cluster_facts import Answer, facts, pages, visit
from tests.support.web.namespace_site import Site

ATTACK = "<img src=x onerror=alert(1)>"


@pytest.fixture
def site() -> Site:
    return Site()


def entries(answer: Answer) -> list[str]:
    """Return the names in the table of a folder."""
    assert answer.status == 200
    return [
        unescape(name)
        for name in re.findall(
            r'data-name="Name">(?:<svg.*?</svg>)?<a href="[^"]*"><bdi>(.*?)</bdi>', answer.text, re.DOTALL
        )
    ]


def said(answer: Answer) -> str:
    """Return the sentence below the title."""
    found = re.search('<p class="sentence">(.*?)</p>', answer.text, re.DOTALL)
    return "" if found is None else found[1]


def link(answer: Answer, words: str) -> str:
    found = re.search(rf'<a href="([^"]*)"[^>]*>{words}</a>', answer.text)
    return "" if found is None else unescape(found[1])


async def test_a_folder_is_read_page_by_page_both_ways(site: Site) -> None:
    names = [f"f{number:03}" for number in range(250)]
    for name in names:
        site.namespace.file(f"/d/{name}")
    first = await site.browse("/d")
    assert entries(first) == names[:100]
    assert (link(first, "Previous"), link(first, "First")) == ("", "")
    second = await site.ask(link(first, "Next"))
    third = await site.ask(link(second, "Next"))
    assert entries(second) + entries(third) == names[100:]
    assert not link(third, "Next")
    assert entries(await site.ask(link(third, "Previous"))) == names[100:200]
    assert entries(await site.ask(link(second, "Previous"))) == names[:100]
    assert not link(await site.ask(link(second, "Previous")), "First")
    assert entries(await site.browse("/d", begin="f12")) == names[120:130]
    assert "No name here begins with" in (await site.browse("/d", begin="x")).text


async def test_a_page_reads_no_more_than_it_shows(site: Site) -> None:
    """Opening a folder of millions must not stop the master."""
    for number in range(400):
        site.namespace.file(f"/d/f{number:03}")
    read: list[Any] = []

    @contextmanager
    def counting(user: str = VISITOR) -> Iterator[ReadContext]:
        with site.namespace.reading(VISITOR, ()) as context:

            class Counted:
                get = context.tx.get

                def scan(self, table: Any, *arguments: Any, **options: Any) -> Iterator[Any]:
                    for row in context.tx.scan(table, *arguments, **options):
                        read.append(row)
                        yield row

            yield replace(context, tx=Counted())

    async def known() -> Any:
        return site.facts

    app = pages(site.facts.conf, known, view=counting, contents=site.contents)
    for query in ("", "&after=f200", "&before=f300", "&begin=f1"):
        read.clear()
        assert (await visit(app, f"/browse?path=/d{query}")).status == 200
        # The folder was never loaded from a storage, so it is looked at twice.
        assert 0 < len(read) <= 2 * 103


@pytest.mark.parametrize(
    ("path", "mode", "status"),
    [
        pytest.param("/open", 0o755, 200, id="everybody may list it"),
        pytest.param("/listed", 0o754, 403, id="without x nothing in it can be looked at"),
        pytest.param("/entered", 0o751, 403, id="without r its names are hidden"),
        pytest.param("/closed", 0o770, 403, id="nothing for others"),
    ],
)
async def test_others_bits_decide_on_a_folder(site: Site, path: str, mode: int, status: int) -> None:
    site.namespace.directory(path, mode=mode)
    site.namespace.file(f"{path}/secret-name")
    answer = await site.browse(path)
    assert answer.status == status
    assert ("secret-name" in answer.text) == (status == 200)


async def test_a_hidden_path_is_as_good_as_none(site: Site) -> None:
    """Otherwise any user could find out by guessing which names exist in a closed folder."""
    site.namespace.directory("/closed", mode=0o770)
    site.namespace.directory("/closed/open", mode=0o777)
    for folder in ("/closed", "/closed/open"):
        site.namespace.file(f"{folder}/f", mode=0o666)
        there, absent = await site.browse(f"{folder}/f"), await site.browse(f"{folder}/g")
        assert (there.status, absent.status) == (403, 403)
        assert said(there).replace(f"{folder}/f", f"{folder}/g") == said(absent)
    assert (await site.browse("/nothing")).status == 404


async def test_a_file_that_others_may_not_read_shows_no_content(site: Site) -> None:
    """As `ls -l` does: size and owner, since its folder is open, but neither bytes nor extended attributes."""
    site.namespace.completed_file("/f", [10], mode=0o640, xattr={"user.token": b"hunter2"})
    answer = await site.browse("/f")
    assert answer.status == 200
    assert "it is not readable by everyone" in answer.text
    assert "hunter2" not in answer.text
    assert "/download" not in answer.text


async def test_what_the_page_of_a_file_reports(site: Site) -> None:
    info = site.namespace.completed_file("/d/f", [BLOCK, 5], xattr={"user.note": b"<b>", "user.raw": b"\xff\x00"})
    address = WorkerNetAddress(host="w1", rpcPort=29999, webPort=30000)
    site.namespace.locations[info.block_ids[0]] = [BlockLocation(1, address, "MEM", "MEM", 0)]
    text = (await site.browse("/d/f")).text
    assert 'href="//w1:30000/">w1:29999</a> MEM' in text
    assert "1 of 2 blocks" in text
    assert "1 of its blocks is only on lost workers" in text
    assert "user::rw-\ngroup::r--\nother::r--" in text
    assert "<code>&lt;b&gt;</code>" in text
    assert "<code>ff 00</code>" in text
    site.namespace.emit(UpdateInodeEntry(id=info.file_id, persistence_state=LOST))
    assert "Its blocks were lost" in (await site.browse("/d/f")).text
    site.namespace.emit(UpdateInodeEntry(id=info.file_id, persistence_state=PERSISTED))
    assert "It is in the under storage" in (await site.browse("/d/f")).text


async def test_script_in_a_name_stays_a_name(site: Site) -> None:
    name = ATTACK.replace("/", "") + "\"' &amp;"
    site.namespace.file(f"/{name}/{name}")
    for answer in (await site.browse("/"), await site.browse(f"/{name}"), await site.browse(f"/{name}/{name}")):
        assert answer.status == 200
        assert "<img src=x" not in answer.text
        assert 'onerror=alert(1)"' not in answer.text
    assert entries(await site.browse("/")) == [name]


async def test_a_name_cannot_leave_its_header(site: Site) -> None:
    """Line ends in a name would add headers chosen by an attacker; quotes would end the file's name early."""
    name = 'a"\r\nset-cookie: x=1\r\n\r\n<script>'
    site.contents.files[f"/{name}"] = b"data"
    answer = await site.ask(f"/download?path=/{quote(name)}")
    assert answer.status == 200
    assert answer.headers["content-disposition"] == f"attachment; filename*=UTF-8''{quote(name, safe='')}"
    assert "set-cookie" not in answer.headers


async def test_a_download_is_never_a_document(site: Site) -> None:
    """A page in the namespace that opened in this origin could ask for everything that its reader may see."""
    site.contents.files["/page.html"] = b"<script>alert(1)</script>" * 30_000
    answer = await site.ask("/download?path=/page.html")
    assert answer.body == site.contents.files["/page.html"]
    assert answer.headers["content-disposition"].startswith("attachment")
    assert answer.headers["content-type"] == "application/octet-stream"
    assert answer.headers["x-content-type-options"] == "nosniff"
    assert answer.headers["content-security-policy"].startswith("default-src 'self'")


async def test_an_excerpt_is_text(site: Site) -> None:
    site.contents.files["/f"] = b"first <script>alert(1)</script>\x1b[2J\xe2\x80\xae" + b"x" * 9_000 + b"last"
    beginning, end = await site.ask("/excerpt?path=/f"), await site.ask("/excerpt?path=/f&end=true")
    assert "first &lt;script&gt;alert(1)&lt;/script&gt;\ufffd[2J\ufffdxxx" in beginning.text
    assert "xxxlast</pre>" in end.text
    assert len(beginning.text) < 9_000
    site.contents.files["/b"] = bytes(range(32))
    assert "0010  10 11 12" in (await site.ask("/excerpt?path=/b")).text


@pytest.mark.parametrize(
    "path",
    ["../etc/passwd", "/../etc/passwd", "/a/../../etc/passwd", "\\..\\..\\etc", "file:///../x", "etc", "/a\0b"],
)
async def test_no_path_leads_out_of_the_namespace(site: Site, path: str) -> None:
    for page in ("browse", "excerpt", "download"):
        answer = await site.ask(f"/{page}?path={quote(path)}")
        assert answer.status == 400, page
        assert "root:" not in answer.text


async def test_files_below_static_are_ours_alone(site: Site) -> None:
    for path in ("/static/../site.py", "/static/%2e%2e/site.py", "/static//etc/passwd", "/static/..%2fsite.py"):
        assert (await site.ask(path)).status == 404


@pytest.mark.parametrize(
    ("error", "status", "words"),
    [
        pytest.param(AccessDenied("user=x"), 403, "is not readable by everyone", id="not for others"),
        pytest.param(NotLeader("No leader: 1 of 3 members answers."), 503, "try again", id="nobody leads"),
        pytest.param(TimeoutError(), 503, "answered in time", id="nobody answers"),
    ],
)
async def test_bytes_that_are_not_there_are_explained(site: Site, error: Exception, status: int, words: str) -> None:
    site.contents.files["/f"] = error
    for page in ("excerpt", "download"):
        answer = await site.ask(f"/{page}?path=/f")
        assert (answer.status, words in answer.text) == (status, True)


async def test_a_download_that_no_worker_gives_is_reported(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    """It was begun, and without a byte kept one of eight places for two minutes."""
    monkeypatch.setattr(contents, "ANSWER_S", 0.01)
    site.contents.files["/f"] = b"data"
    site.contents.silent.add("/f")
    answer = await site.ask("/download?path=/f")
    assert (answer.status, "answered in time" in answer.text) == (503, True)


async def test_a_standby_shows_files_while_no_one_leads() -> None:
    """During an outage people want to know what there is, and which files only the cache has."""
    site = Site(own=1, leader=None)
    site.namespace.file("/d/f")
    site.contents.load_error = NotLeader("No leader: 1 of 3 members answers.")
    assert entries(await site.browse("/d")) == ["f"]
    assert "could not be listed: No leader" in (await site.browse("/d")).text


async def test_a_folder_that_no_one_has_listed_is_loaded_once(site: Site) -> None:
    """Else a fresh mount would look empty on pages, and full in a shell."""
    info = site.namespace.directory("/mount")
    await site.browse("/mount")
    site.contents.load_error = TimeoutError()
    assert "is not complete yet" in (await site.browse("/mount")).text
    assert site.contents.loaded == ["/mount", "/mount"]
    site.namespace.run(_listed, info.file_id)
    await site.browse("/mount")
    assert len(site.contents.loaded) == 2


async def test_objects_without_inodes_come_from_the_leader(site: Site) -> None:
    site.namespace.file("/d/000-own")
    site.contents.listed = [file_info(FileInfo(fileId=-1, name=f"{n:03}", path=f"/d/{n:03}")) for n in range(101)]
    answer = await site.browse("/d")
    assert entries(answer) == ["000", "000-own", *(f"{n:03}" for n in range(1, 99))]
    assert "after=098" in answer.text


async def test_a_large_folder_is_loaded_to_its_end(monkeypatch: pytest.MonkeyPatch) -> None:
    """Calls that ended with each visitor's timeout started again with the next one, endlessly."""
    began, may_end = asyncio.Queue[str](), asyncio.Event()

    class Files:
        async def list_status_partial(self, folder: str, **part: Any) -> Any:
            began.put_nowait(folder)
            await may_end.wait()
            if folder == "/broken":
                raise NotLeader("No leader")
            return [], False, 0

    async def connected(self: Contents, user: str) -> Any:
        return Files()

    monkeypatch.setattr(Contents, "_connected", connected)
    monkeypatch.setattr(contents, "ANSWER_S", 0.01)
    loading = Contents(facts().conf)
    for _ in range(3):
        for folder in ("/many", "/broken"):
            with pytest.raises(TimeoutError):
                await loading.load(folder)
    monkeypatch.setattr(contents, "LOADS_MAX", 2)
    with pytest.raises(ResourceExhausted):
        await loading.load("/more")
    assert [began.get_nowait(), began.get_nowait()] == ["/many", "/broken"]
    assert began.empty(), "it is asked for once"
    monkeypatch.setattr(contents, "ANSWER_S", 60)
    waiting = asyncio.gather(loading.load("/many"), loading.load("/broken"), return_exceptions=True)
    may_end.set()
    found = await waiting
    assert found[0] == []
    assert isinstance(found[1], NotLeader)


def _listed(context: Any, inode_id: int) -> None:
    context.emit(UpdateInodeDirectoryEntry(id=inode_id, direct_children_loaded=True))


async def test_pages_of_files_can_be_closed() -> None:
    closed = facts().conf.with_overrides({"alluxio.web.file.info.enabled": "false"})
    site = Site(conf=closed)
    for page in ("browse", "excerpt", "download"):
        assert (await site.ask(f"/{page}?path=/")).status == 403


async def test_a_new_cluster_has_no_files_yet() -> None:
    async def read() -> Any:
        return facts(leader=None)

    answer = await visit(pages(facts().conf, read), "/browse")
    assert answer.status == 503
    assert "its first leader creates the root" in answer.text


async def test_a_folder_of_100_000_files_opens_at_once(tmp_path: Path) -> None:
    """On disk as in production, at both ends, in the middle and by a name."""
    store = LmdbStore(tmp_path / "state", map_size_bytes=1 << 30)
    site = Site(store=store)
    folder = site.namespace.directory("/many").file_id
    one = site.namespace.file("/many/f000000")
    with store.read() as view:
        inode = view.get(INODES, one.file_id)
    assert inode is not None
    tx = store.begin()
    for number in range(1, 100_000):
        child = inode.copy()
        child.id, child.name = inode.id + number, f"f{number:06}"
        tx.put(INODES, child.id, child)
        tx.put(EDGES, (folder, child.name), child.id)
    tx.commit()
    await site.browse("/")  # the first page of a process compiles the templates
    for query in ({}, {"before": "f099999"}, {"after": "f050000"}, {"begin": "f0777"}):
        took_s = []
        for _ in range(3):  # processor time, which other programs do not add to; the first one may collect garbage
            began_s = time.process_time()
            assert len(entries(await site.browse("/many", **query))) == 100
            took_s.append(time.process_time() - began_s)
        assert min(took_s) < 0.5
    store.close()
