"""What every bucket must do with keys that other programs store and no path can name."""

from __future__ import annotations

from collections.abc import Callable

from pyalluxio.ufs import Ufs

Put = Callable[[str, bytes], object]
Keys = Callable[[], list[str]]


async def check_strange_keys(store: Ufs, root: str, put: Put, keys: Keys) -> None:
    """One `a//b` of a careless program made the whole bucket unusable: no start, no mount, no `mv` or `rm -R`."""
    for key, data in {"f": b"f", "d/f": b"f", "d/a//b": b"odd", "d/s/f": b"f", "d//": b"", "a//x": b"x"}.items():
        put(key, data)
    status = await store.status(root)
    assert status is not None and status.is_directory
    assert [child.name for child in await store.list(root) or ()] == ["a", "d", "f"]
    assert [(child.name, child.is_directory) for child in await store.list(f"{root}/d") or ()] == [
        ("a", True),
        ("f", False),
        ("s", True),
    ]
    assert {name async for name, _ in store.list_recursive(f"{root}/d")} >= {"a", "f", "s", "s/f", "a/%2Fb"}
    await store.rename_directory(f"{root}/d", f"{root}/n")
    assert {key for key in keys() if not key.startswith("n/.")} == {"a//x", "f", "n/a//b", "n//", "n/f", "n/s/f"}
    assert await store.status(f"{root}/d") is None
    assert await store.delete_directory(f"{root}/n", recursive=True) is True
    assert keys() == ["a//x", "f"]


async def check_full_placeholders(store: Ufs, root: str, put: Put, keys: Keys) -> None:
    """Older consoles gave `folder/` some bytes: `mv` of its parent failed, and after `rm -R` the folder was back."""
    for key in ("d/s/", "d/t/", "d/t/f", "d/f", "other"):
        put(key, b"placeholder")
    assert {child.name: child.is_directory for child in await store.list(f"{root}/d") or ()} == {
        "f": False,
        "s": True,
        "t": True,
    }
    assert await store.list(f"{root}/d/s") == []
    await store.rename_directory(f"{root}/d", f"{root}/n")
    assert keys() == ["n/f", "n/s/", "n/t/", "n/t/f", "other"]
    assert await store.delete_directory(f"{root}/n/s", recursive=True) is True
    assert await store.status(f"{root}/n/s") is None
    assert await store.delete_directory(f"{root}/n", recursive=True) is True
    assert keys() == ["other"]
