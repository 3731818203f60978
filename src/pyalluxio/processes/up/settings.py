"""Combines the options of an `up` command with what the cache remembers; pure.

Users repeat `up` to change one thing, such as to add a mounted folder, and do not repeat what they said before. So
every setting stays until an option changes it. What a command changes depends on the URI that it names:

    a known storage        its settings
    a folder in one        the maximum ages of that folder, and whether it is read-only
    a folder above some    a new storage takes their place, and they become folders with their settings
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import replace
from typing import NamedTuple
from urllib.parse import quote

from pyalluxio.errors import InvalidArgument
from pyalluxio.master.state.mount_table import READ_ONLY_FOLDERS, read_only_folders, uri_is_below
from pyalluxio.processes.up.storage import ADDRESSES, AGES, REGION, Storage, path_of
from pyalluxio.schemes import is_bucket

_LOCATION = (*ADDRESSES, REGION)
_OF_FOLDERS = (*AGES, READ_ONLY_FOLDERS)

# Completes a storage's options from the shell, or else from its last address, and checks that it can be read.
Prepare = Callable[[Storage, Mapping[str, str]], Storage]


class Request(NamedTuple):
    """What a command says about a URI; None leaves a setting as it is.

    options   an empty value removes one
    defaults  the installation's options
    """

    uri: str
    name: str | None
    is_read_only: bool | None
    options: dict[str, str]
    defaults: dict[str, str]


class Plan(NamedTuple):
    """The storage to mount, the part of it that was named, and the ages to set by path; an empty one is removed."""

    storage: Storage
    named: Storage
    ages: dict[str, dict[str, str]]


def plan(request: Request, known: Collection[Storage], prepare: Prepare) -> Plan:
    """Return what a request makes of the known storages. Raises InvalidArgument, and the errors of `prepare`."""
    for each in known:
        if uri_is_below(request.uri, each.uri):
            return (_same if request.uri == each.uri else _folder)(request, each, prepare)
    return _new(request, [each for each in known if uri_is_below(each.uri, request.uri)], prepare)


def _same(request: Request, before: Storage, prepare: Prepare) -> Plan:
    path = before.path if request.name is None else path_of(request.uri, request.name)
    is_read_only = before.is_read_only if request.is_read_only is None else request.is_read_only
    storage = prepare(_storage(request, path, _given(before, request), is_read_only), _location(before))
    return Plan(storage, storage, {})


def _folder(request: Request, whole: Storage, prepare: Prepare) -> Plan:
    given, path = _given(whole, request), whole.path_of(request.uri)
    if request.name not in (None, whole.path.split("/")[1]):
        raise InvalidArgument(f"--name {request.name} applies to all of {whole}: name that instead of its folder.")
    for key, value in request.options.items():
        if key not in AGES and whole.options.get(key, "") != value:
            raise InvalidArgument(f"{key} applies to all of {whole}: name that instead of its folder.")
    folders = set(read_only_folders(whole.uri, whole.options))
    if request.is_read_only is not None:
        folders = folders | {request.uri} if request.is_read_only else folders - {request.uri}
        changed = _protecting(whole.uri, folders)
        whole = replace(whole, options=_filled(whole.options | changed), given=given | changed)
    above = [uri for uri in [whole.uri] * whole.is_read_only + sorted(folders) if uri_is_below(request.uri, uri)]
    if above and request.is_read_only is False:
        raise InvalidArgument(f"All of {Storage(above[0], '')} is read-only: name that with --writable.")
    named = prepare(_storage(request, path, given, bool(above)), _location(whole))
    if any(whole.place) and named.place != whole.place:
        raise InvalidArgument(
            f"This shell names another service than that of {whole}. To replace that storage, first run "
            f"`alluxio fs unmount {whole.path}`."
        )
    return Plan(whole, replace(named, is_read_only=bool(above)), {path: _only(AGES, request.options)})


def _new(request: Request, parts: list[Storage], prepare: Prepare) -> Plan:
    name, given, folders = request.name, dict[str, str](), set[str]()
    for part in parts:
        if name is None and is_bucket(request.uri):
            name = part.path.split("/")[1]
        folders.update([part.uri] * part.is_read_only, read_only_folders(part.uri, part.options))
        for key, value in _given(part, request).items():
            if key not in (*_OF_FOLDERS, *request.options) and given.setdefault(key, value) != value:
                raise InvalidArgument(f"{part} has another {key} than the folders beside it: choose one with --option.")
    given |= _protecting(request.uri, folders) if folders else {}
    storage = prepare(_storage(request, "", given, bool(request.is_read_only)), _location(parts[0]) if parts else {})
    storage = replace(storage, path=path_of(request.uri, name))  # only now: an invalid URI may have a password
    return Plan(storage, storage, {storage.path_of(part.uri): _only(AGES, _given(part, request)) for part in parts})


def _storage(request: Request, path: str, given: dict[str, str], is_read_only: bool) -> Storage:
    given = given | request.options
    return Storage(request.uri, path, _filled(request.defaults | given), is_read_only, given=given)


def _given(storage: Storage, request: Request) -> dict[str, str]:
    """Return the options that the user has set; if that is not recorded, all that nothing else explains."""
    if storage.given is not None:
        return storage.given
    return {key: value for key, value in storage.options.items() if key not in (*_LOCATION, *request.defaults)}


def _location(storage: Storage) -> dict[str, str]:
    return _only(_LOCATION, storage.options)


def _protecting(uri: str, folders: Iterable[str]) -> dict[str, str]:
    return {READ_ONLY_FOLDERS: ",".join(quote(folder[len(uri) :].strip("/")) for folder in sorted(folders))}


def _only(keys: Collection[str], options: Mapping[str, str]) -> dict[str, str]:
    return {key: value for key, value in options.items() if key in keys}


def _filled(options: Mapping[str, str]) -> dict[str, str]:
    return {key: value for key, value in options.items() if value}


def mount_options(before: str, added: Iterable[str]) -> str:
    """Return the options of a mounted folder with further ones; `defaults` removes all that precede it."""
    words: dict[str, str] = {}
    for word in filter(None, map(str.strip, ",".join([before, *added]).split(","))):
        name = word.partition("=")[0]
        if name == "defaults":
            words.clear()
        else:
            words.pop(name, None)  # the order decides between `ro` and `rw`
            words[name] = word
    return ",".join(words.values())
