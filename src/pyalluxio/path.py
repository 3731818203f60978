"""Paths of the Alluxio namespace: parsing, joining, comparing.

Rules (Alluxio 2.9 `AlluxioURI`, as its master sees them):

- a backslash counts as `/`; runs of `/` collapse; a trailing `/` is dropped; `.` and `..` are resolved;
- percent signs are literal; everything from a `?` on is dropped, since it begins a query;
- a scheme and an authority are allowed and ignored by the master;
- a path is valid if it starts with `/`, is UTF-8 and holds no NUL; names may hold anything else, colons and blanks
  included.
"""

from __future__ import annotations

import re

from pyalluxio.errors import Internal, InvalidPath

ROOT = "/"
SEPARATOR = "/"
# What HDFS allows. Work on a path grows with its length times its parts, and one request must not keep a master busy.
CHARACTERS_MAX = 8_000
PARTS_MAX = 1_000
# The modes of 2.9 have nine bits, so the sticky bit of a directory is this extended attribute.
STICKY = "fuse.sticky"
STICKY_XATTR = {STICKY: b"1"}

_NOT_IN_NAMES = {"?": 'a path ends before a "?"', "\\": 'a "\\" separates folders as "/" does'}
_SCHEME = re.compile(r"^([A-Za-z][A-Za-z0-9+.-]*):(?=/|$)")
_SURROGATE = re.compile("[\ud800-\udfff]")
_MARK_MAX = (1 << 64) - 1
# What file systems take; the path may be written through to one.
NAME_BYTES_MAX = 255
_TEMPORARY = re.compile(r"\.alluxio\.0x[0-9A-F]{16}\.tmp$")
_TEMPORARY_PART = re.compile(r"\.alluxio\.0x[0-9A-F]{16}\.tmp(?=/|$)")
# Programs rename such files at once: `0.5f3c9a1b.partial` of Zarr and rclone, `model.pt.tmp`.
TEMPORARY_FILE = re.compile(r"\.(?:partial|part|tmp|temp)$", re.IGNORECASE)
_CONTROLS = re.compile(r"[\x00-\x08\x0a-\x1f\x7f-\x9f]")


def parse(text: str) -> str:
    """Return the canonical absolute path named by a request.

    Raises:   InvalidPath: not absolute, empty, above the root, too long, or not UTF-8.  Internal: holds a NUL byte.
    Cost:     O(length); a path that is canonical already is returned as it is.
    """
    if not isinstance(text, str):
        # A text of a message is not checked on its way in: what cannot be decoded arrives as bytes.
        raise InvalidPath(f"Path {bytes(text)!r} is not UTF-8.")
    if len(text) > PARTS_MAX and (len(text) > CHARACTERS_MAX or text.count("/") > PARTS_MAX):
        raise InvalidPath(
            f'The path that begins with "{text[:50]}" has {len(text):,} characters in {text.count("/"):,} parts; '
            f"{CHARACTERS_MAX:,} and {PARTS_MAX:,} are allowed."
        )
    if _is_canonical(text):
        return text
    require_utf8(text)
    if "\0" in text:
        raise Internal(f"Path {text!r} holds a NUL byte.")
    rest = text.replace("\\", "/")
    scheme = _SCHEME.match(rest)
    if scheme:
        rest = rest[scheme.end() :]
    if rest.startswith("//"):
        slash = rest.find("/", 2)
        rest = rest[slash:] if slash >= 0 else ROOT
    query = rest.find("?")
    if query >= 0:
        rest = rest[:query]
    if not rest.startswith("/"):
        raise InvalidPath(f'Path "{text}" is invalid: it must begin with /, as in /{rest}.')
    parts: list[str] = []
    for part in rest.split("/"):
        if part in ("", "."):
            continue
        if part == "..":
            if not parts:
                raise InvalidPath.of(text)
            parts.pop()
        else:
            parts.append(part)
    return "/" + "/".join(parts)


def parse_own(text: str) -> str:
    """Return the path that a client's caller names: as `parse`, but one that is not meant as it stands is refused.

    The caller compares the `authority` with the cluster it is connected to.

    Raises:   InvalidPath: it begins with a scheme other than `alluxio`, and the master would look for it here; or it
              holds a `?` or a backslash, and the master would take another path.
    """
    scheme, separator, _ = text.partition("://")
    if separator and "/" not in scheme and scheme.lower() != "alluxio":
        raise InvalidPath(
            f'"{text}" belongs to {scheme}://, not to this cluster; write /path or alluxio://host:port/path.'
        )
    problem = problem_of_name(text)
    if problem:
        raise InvalidPath(f'Path "{text}" is invalid: in Alluxio {problem}.')
    return parse(text)


def authority(text: str) -> str:
    """Return the authority of `alluxio://authority/path` or `//authority/path`; empty for any other text.

    A caller that names a cluster must get that cluster or an error: the same path elsewhere may hold other data.
    """
    rest = text.replace("\\", "/")
    scheme = _SCHEME.match(rest)
    if scheme is not None:
        if scheme.group(1).lower() != "alluxio":
            return ""
        rest = rest[scheme.end() :]
    return rest[2:].partition("/")[0] if rest.startswith("//") else ""


def problem_of_name(name: str) -> str:
    """Return why nothing here can have a name or path, as `parse` reads it as another one; empty if it can."""
    for character, problem in _NOT_IN_NAMES.items():
        if character in name:
            return problem
    return ""


def problem_of_new_name(name: str) -> str:
    """Return why nothing can be created with a name or path, though it may exist already; empty if it can."""
    mark = _TEMPORARY_PART.search(name)
    if mark is None:
        return problem_of_name(name)
    return f'names with "{mark[0]}" at their end belong to temporary files, which listings hide'


def require_name(text: str) -> None:
    """Raise InvalidPath for something that is to be created and would get another path, or be hidden."""
    problem = problem_of_new_name(text)
    if problem:
        raise InvalidPath(f'"{text}" cannot be written: in Alluxio {problem}. Choose another name.')


def require_utf8(text: str) -> None:
    """Raise InvalidPath for a name that came from the operating system in another encoding.

    Python stands lone surrogates for its bytes; no message can carry them.
    """
    if _SURROGATE.search(text) is not None:
        raise InvalidPath(f"Path {text!r} is not UTF-8: rename it.")


_AWKWARD = re.compile(r"[\\\0?\ud800-\udfff]|//|/\.\.?(/|$)|/$")


def is_plain(text: str) -> bool:
    """Return whether a text is a short, valid and canonical path, as nearly all are; it then needs no other check."""
    return text[:1] == "/" and len(text) <= PARTS_MAX and _AWKWARD.search(text) is None


def _is_canonical(text: str) -> bool:
    return text == ROOT or (text.startswith("/") and _AWKWARD.search(text) is None)


def components(path: str) -> list[str]:
    """Return the names from the root down; the root itself has none."""
    return [] if path == ROOT else path[1:].split("/")


def parent(path: str) -> str:
    """Return the parent's path; the root is its own parent."""
    head = path.rpartition("/")[0]
    return head or ROOT


def upwards(path: str, top: str = ROOT) -> list[str]:
    """Return a path and the directories above it, `top` last."""
    chain = [path]
    while len(path) > len(top):
        path = path[: path.rfind("/")] or ROOT
        chain.append(path)
    return chain


def name(path: str) -> str:
    """Return the last component, empty for the root."""
    return path.rpartition("/")[2]


def join(base: str, child: str) -> str:
    """Return `base/child`; `child` is one name or a relative path without a leading slash."""
    return f"/{child}" if base == ROOT else f"{base}/{child}"


def is_below(path: str, ancestor: str) -> bool:
    """Return whether `path` lies strictly below `ancestor`."""
    if ancestor == ROOT:
        return path != ROOT
    return path.startswith(ancestor) and path[len(ancestor) : len(ancestor) + 1] == "/"


def has_prefix(path: str, prefix: str) -> bool:
    """Return whether `path` is `prefix` or lies below it."""
    return path == prefix or is_below(path, prefix)


def relative(path: str, ancestor: str) -> str:
    """Return `path` without `ancestor` and its slash; empty when they are equal."""
    if path == ancestor:
        return ""
    return path[1:] if ancestor == ROOT else path[len(ancestor) + 1 :]


def link_stays_within(target: bytes, depth: int) -> bool:
    """Return whether a symbolic link's target stays in the folder that is `depth` levels above its directory.

    `..` after a name does not count as staying, since that name may be a link.
    """
    names = [name for name in target.split(b"/") if name not in (b"", b".")]
    up = names.count(b"..")
    return not target.startswith(b"/") and up <= depth and b".." not in names[up:]


def beside(path: str, number: int) -> str:
    """Return the temporary path, in the same directory, of a file that is to replace the one at `path`."""
    mark = f".alluxio.0x{number & _MARK_MAX:016X}.tmp"
    own = name(path).encode()[: NAME_BYTES_MAX - len(mark)].decode(errors="ignore")
    return join(parent(path), own + mark)


def without_mark(path: str) -> str:
    """Return a path without the mark of a temporary one; a long name may stay cut."""
    return _TEMPORARY.sub("", path)


def is_temporary(path: str) -> bool:
    """Return whether the name is that of a temporary file, which metadata sync ignores."""
    return _TEMPORARY.search(path) is not None


def printable(line: str) -> str:
    """Return a line in which names cannot control a terminal: their control characters stand as `\\x1b`."""
    return _CONTROLS.sub(lambda found: ascii(found[0])[1:-1], line)
