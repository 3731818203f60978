"""The values that are in force: layers of settings over the table's defaults, read with typed getters.

A `Configuration` never changes; whatever adds values returns a new one. Getters take canonical names and aliases.
Sources win in the order of `Source`: mount option, runtime, path default, system property, site file, cluster default,
default.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Any, NamedTuple, TypeVar

from pyalluxio.conf import values
from pyalluxio.conf.computed import COMPUTED
from pyalluxio.conf.host import Machine
from pyalluxio.conf.masked import passed_on, shown
from pyalluxio.conf.problem import Problem
from pyalluxio.conf.sources import Setting, Source, Written, layer
from pyalluxio.conf.table import TABLE, Property, is_secret
from pyalluxio.errors import ConfigurationError
from pyalluxio.passwords import MASK
from pyalluxio.runtime.forks import cached_property

ROLE_SCOPES = {
    "master": "MASTER",
    "worker": "WORKER",
    "client": "CLIENT",
    "proxy": "CLIENT",
    "job_master": "MASTER",
    "job_worker": "WORKER",
    "fuse": "CLIENT",
    "copier": "CLIENT",  # a worker's process for copy jobs
    "logserver": "SERVER",
}

# The folders of a master are not defaults for other machines.
_OWN_TO_A_MACHINE = frozenset(
    {
        "alluxio.home",
        "alluxio.locality.node",
        "alluxio.network.tls.ca.path",
        "alluxio.network.tls.certificate.path",
        "alluxio.network.tls.key.path",
        "alluxio.version",
    }
)

# Properties that also reach clients, but differ between the masters of a quorum.
_OWN_TO_A_MASTER = _OWN_TO_A_MACHINE | {
    "alluxio.conf.dir",
    "alluxio.job.master.bind.host",
    "alluxio.job.master.embedded.journal.port",
    "alluxio.job.master.hostname",
    "alluxio.job.master.rpc.port",
    "alluxio.logs.dir",
    "alluxio.master.embedded.journal.port",
    "alluxio.master.hostname",
    "alluxio.master.rpc.port",
    "alluxio.master.web.hostname",
    "alluxio.site.conf.dir",
}

_SHORT_CIRCUIT = "alluxio.user.short.circuit.enabled"
# The source of a value that secure mode sets for official clients and those of older releases.
_FOR_OTHER_CLIENTS = "SECURE_MODE"
_REFERENCE = re.compile(r"\$\{([^{}]*)\}")
# Without limits, 40 properties that each name the next one twice would make a value of a terabyte.
SUBSTITUTED_CHARACTERS_MAX = 128 << 10
REFERENCE_DEPTH_MAX = 100
_T = TypeVar("_T")
# The command line puts the name and the value of each `-D` here, and in the end warns of those that nothing has read.
UNREAD: set[tuple[str, str]] = set()
# It also warns of those that are here: the properties for which the default of a path has replaced another value.
OVERRULED: set[str] = set()


class Entry(NamedTuple):
    """One property as a listing shows it. `raw` keeps its `${…}`; both are None when unset. Secrets are masked."""

    name: str
    raw: str | None
    value: str | None
    source: str
    property: Property | None


class Configuration:
    """Values by name, as `pyalluxio.conf.load` returns them."""

    def __init__(
        self,
        layers: Iterable[Mapping[str, Setting]] = (),
        *,
        role: str = "client",
        machine: Machine | None = None,
        warnings: Iterable[Problem] = (),
        path_defaults: Mapping[str, Mapping[str, Setting]] | None = None,
        unread: set[tuple[str, str]] = UNREAD,
    ) -> None:
        """unread  loses each setting that is read"""
        self._unread = unread
        self.role = role
        self.machine = machine if machine is not None else Machine()
        self.warnings = tuple(warnings)
        self._path_defaults = path_defaults or {}
        self._settings: dict[str, Setting] = {}
        for settings in layers:
            for name, setting in settings.items():
                present = self._settings.get(name)
                if present is None or setting.source >= present.source:
                    self._settings[name] = setting
        self._parsed: dict[tuple[str, str], Any] = {}

    # --- getters ---------------------------------------------------------------------------------------------------

    def text(self, key: str) -> str:
        """Return a value as text, references replaced. ConfigurationError: unset, or a reference that leads nowhere."""
        value = self.text_or_none(key)
        if value is None:
            raise ConfigurationError(self._why_unset(key))
        return value

    def text_or_none(self, key: str) -> str | None:
        name = _canonical(key)
        try:
            return self._parsed[name, "text"]  # type: ignore[no-any-return]
        except KeyError:
            value = self._parsed[name, "text"] = self._resolve(name)
            return value

    def boolean(self, key: str) -> bool:
        return self._parse(key, "boolean", values.parse_boolean)

    def integer(self, key: str) -> int:
        """Return an INTEGER or LONG value."""
        return self._parse(key, "integer", values.parse_long)

    def number(self, key: str) -> float:
        return self._parse(key, "number", values.parse_number)

    def duration_ms(self, key: str) -> int:
        return self._parse(key, "duration_ms", values.parse_duration_ms)

    def size_bytes(self, key: str) -> int:
        return self._parse(key, "size_bytes", values.parse_size_bytes)

    def enum(self, key: str) -> str:
        """Return a constant of an ENUM, in upper case."""
        prop = TABLE.find(key)
        choices = prop.choices if prop is not None else ()
        return self._parse(
            key, "enum", lambda text: values.parse_enum(text, choices).upper() if choices else text.upper()
        )

    def items(self, key: str) -> list[str]:
        """Return the parts of a LIST; empty when it is unset."""
        prop = TABLE.find(key)
        delimiter = (prop.delimiter if prop is not None else "") or ","
        return values.parse_items(self.text_or_none(key) or "", delimiter)

    def sizes_bytes(self, key: str) -> list[int]:
        """Return the parts of a LIST of sizes, such as the quotas of a tier's folders."""
        return [self._convert(_canonical(key), item, values.parse_size_bytes) for item in self.items(key)]

    def is_set(self, key: str) -> bool:
        """Return whether a property has a value, including defaults."""
        return self.text_or_none(key) is not None

    def is_set_by_user(self, key: str) -> bool:
        """Return whether the value is not just a default of the table."""
        return self._setting(_canonical(key)) is not None

    def source(self, key: str) -> str:
        """Return where the value in force comes from: `DEFAULT`, `SITE_PROPERTY (<file>)`, `SYSTEM_PROPERTY`, …"""
        setting = self._settings.get(_canonical(key))
        return setting.label if setting is not None else Source.DEFAULT.name

    def where(self, key: str) -> str:
        """Return the place that set a value, `file:line` for a site file; empty for a default."""
        setting = self._settings.get(_canonical(key))
        return setting.where or setting.label if setting is not None else ""

    def shown(self, key: str) -> str | None:
        """Return the value for display: masked when it is a credential, None when unset."""
        value = self.text_or_none(key)
        return None if value is None else shown(_canonical(key), value)

    # --- more values -----------------------------------------------------------------------------------------------

    def with_overrides(self, properties: Mapping[str, str]) -> Configuration:
        """Return a configuration in which the program itself sets values; they win over files and options."""
        return self._with(
            (Written(name, value, "set by the program") for name, value in properties.items()), Source.RUNTIME
        )

    def with_options(self, properties: Mapping[str, str]) -> Configuration:
        """Return a configuration as if these values had been given with `-D`: the defaults of paths still win."""
        return self._with(
            (Written(name, value, f"-D{name}") for name, value in properties.items()), Source.SYSTEM_PROPERTY
        )

    def with_mount_options(self, options: Mapping[str, str]) -> Configuration:
        """Return a configuration as one mount sees it: its options win over everything."""
        return self._with(
            (Written(name, value, "mount option") for name, value in options.items()), Source.MOUNT_OPTION
        )

    def with_cluster_defaults(self, properties: Iterable[tuple[str, ...]]) -> Configuration:
        """Return a configuration with the leading master's values; anything set here takes precedence.

        properties:  (name, value) or (name, value, source), as `getConfiguration` answers. Unknown names, names
                     without value and names outside the role's scope are dropped, as official clients do. A built-in
                     default of the master is dropped where it is the same here, where this product has a default of its
                     own, or one that depends on the machine: it was not chosen by a user.
        """
        if not self.boolean("alluxio.user.conf.cluster.default.enabled"):
            return self
        scope = ROLE_SCOPES[self.role]
        settings: dict[str, Setting] = {}
        for name, value, *source in properties:
            prop = TABLE.find(name)
            if prop is None or not value or value == MASK or not prop.reaches(scope):
                continue
            if not prop.is_for_site_file or prop.name in _OWN_TO_A_MACHINE:
                continue
            if (source == ["DEFAULT"] and value == prop.default) or source == [_FOR_OTHER_CLIENTS]:
                continue
            # A class or a write type that a user has named is a choice, even if it is the default of 2.9 or ours.
            is_chosen = prop.kind in ("CLASS", "ENUM") and bool(source)
            is_builtin = source == ["DEFAULT"] or (value in (prop.default, prop.official) and not is_chosen)
            if is_builtin and (prop.is_computed or prop.official is not None):
                continue
            canonical = TABLE.successor(name) or prop.name
            settings[canonical] = Setting(value, Source.CLUSTER_DEFAULT, "the leading master", written_as=name)
        kept = {name: setting for name, setting in self._settings.items() if setting.source != Source.CLUSTER_DEFAULT}
        return self._derive([settings, kept])

    def with_path_defaults(self, paths: Mapping[str, Mapping[str, str]]) -> Configuration:
        """Return a configuration that knows defaults of paths, {path: {name: value}}; `at_path` applies them."""
        found: dict[str, Mapping[str, Setting]] = {}
        for path, properties in paths.items():
            reaching = {
                prop.name: Setting(value, Source.PATH_DEFAULT, f"the default of {path}", written_as=name)
                for name, value in properties.items()
                if value and (prop := TABLE.find(name)) is not None and prop.reaches("CLIENT")
            }
            found[path.rstrip("/") or "/"] = reaching
        return self._derive([self._settings], path_defaults=found)

    def at_path(self, path: str) -> Configuration:
        """Return the configuration for operations on a namespace path: for each property, the longest prefix counts."""
        layers: list[Mapping[str, Setting]] = []
        at = self.path_with_defaults(path)
        while at is not None:
            layers.insert(0, self._path_defaults[at])
            at = None if at == "/" else self.path_with_defaults(at.rpartition("/")[0])
        if not layers:
            return self
        there = self._derive([self._settings, *layers])
        OVERRULED.update(name for name, own in self._settings.items() if there._settings[name].value != own.value)
        return there

    def path_with_defaults(self, path: str) -> str | None:
        """Return the longest prefix of a path that has defaults, or None."""
        if not self._path_defaults:
            return None
        at = path.rstrip("/") or "/"
        while at not in self._path_defaults:
            if at == "/" or "/" not in at:
                return None
            at = at[: at.rindex("/")] or "/"
        return at

    def _with(self, written: Iterable[Written], source: Source) -> Configuration:
        settings, warnings = layer(written, source)
        if not settings:
            return self
        return self._derive([self._settings, settings], warnings=[*self.warnings, *warnings])

    def _derive(
        self,
        layers: list[Mapping[str, Setting]],
        warnings: Iterable[Problem] | None = None,
        path_defaults: Mapping[str, Mapping[str, Setting]] | None = None,
    ) -> Configuration:
        return Configuration(
            layers,
            role=self.role,
            machine=self.machine,
            warnings=self.warnings if warnings is None else warnings,
            path_defaults=self._path_defaults if path_defaults is None else path_defaults,
        )

    # --- listings --------------------------------------------------------------------------------------------------

    def as_properties(self, *scopes: str) -> Iterator[Entry]:
        """Yield every known property, and the unknown ones that are set, sorted by name.

        scopes:  with `CLIENT`, `MASTER` or `WORKER`, properties for none of these roles are left out.
        """
        names = {*TABLE.names, *self._settings}
        for name in sorted(names):
            prop = TABLE.find(name)
            if not scopes or prop is None or any(map(prop.reaches, scopes)):
                # A property that is set under a deprecated name is listed under its successor.
                moved = _canonical(name) != name
                yield Entry(name, None, None, Source.DEFAULT.name, prop) if moved else self.entry(name)

    def entry(self, key: str) -> Entry:
        """Return one property as listings show it; a value that cannot be resolved shows as it is written."""
        found = self._whole_entry(_canonical(key))
        raw, value = (text and shown(found.name, text) for text in (found.raw, found.value))
        return found._replace(raw=raw, value=value)

    def _whole_entry(self, name: str) -> Entry:
        """Return a property with the passwords inside its value; only a credential is masked."""
        raw = self.raw(name)
        try:
            value = self.text_or_none(name)
        except ConfigurationError:
            value = raw
        if raw is not None and is_secret(name):
            raw = value = MASK
        return Entry(name, raw, value, self.source(name), TABLE.find(name))

    def cluster_properties(self) -> Iterator[Entry]:
        """Yield the properties that a master sends to others: all, but some without a value.

        Unset defaults, defaults computed from this machine, and this product's own defaults (but for those marked
        `cluster-default`) carry no value: official clients and workers then keep theirs.
        """
        for name in sorted({*TABLE.names, *self._settings}):
            prop = TABLE.find(name)
            if name == _SHORT_CIRCUIT and self.boolean("alluxio.security.secure.mode.enabled") and self.boolean(name):
                # Block files are private, and a client that cannot take descriptors would fail to write.
                yield Entry(name, "false", "false", _FOR_OTHER_CLIENTS, prop)
                continue
            if _canonical(name) != name or self._is_local_default(name):
                yield Entry(name, None, None, Source.DEFAULT.name, prop)
                continue
            # Workers need the password of a proxy host, for example. Nothing else is of use to the receiver.
            is_used = prop is not None and (prop.reaches("CLIENT") or prop.reaches("WORKER"))
            entry = self._whole_entry(name) if is_used else self.entry(name)
            raw, value = (text and passed_on(name, text) for text in (entry.raw, entry.value))
            entry = entry._replace(raw=raw, value=value)
            if any(self._is_local_default(_canonical(other)) for other in _REFERENCE.findall(entry.raw or "")):
                # Each machine has its own value there.
                entry = entry._replace(value=entry.raw)
            # A default that refers to something unset has no value; its text would break the receiver.
            yield entry if entry.value is not None else Entry(name, None, None, entry.source, prop)

    def _is_local_default(self, name: str) -> bool:
        """Return whether the default of a property applies only to this machine, or only to this product."""
        prop = TABLE.find(name)
        is_own = prop is not None and (prop.is_computed or (prop.official is not None and not prop.is_sent))
        return is_own and name not in self._settings

    def hash(self) -> str:
        """Return the hash by which clients notice a change: MD5 over `name:value:source` of their properties, by name.

        The masters of a quorum must agree on it: official clients that find another hash at the next leader close and
        reopen their connections in the middle of a fail-over. So properties of a single host or process are left out:
        defaults computed from the machine, and the names, folders and ports of a master's own.
        """
        import hashlib

        digest = hashlib.md5(usedforsecurity=False)
        for name in sorted({*TABLE.names, *self._settings}):
            if name in _OWN_TO_A_MASTER or (name not in self._settings and name in COMPUTED):
                continue
            prop = TABLE.find(name)
            if prop is not None and not prop.reaches("CLIENT"):
                continue
            value = self._raw(name)
            if value is not None:
                digest.update(f"{name}:{value}:{self.source(name)}".encode())
        return digest.hexdigest()

    def settings(self) -> Mapping[str, Setting]:
        """Return all set properties without defaults, by canonical name."""
        return dict(self._settings)

    def raw(self, key: str) -> str | None:
        """Return a value with its `${…}` as written; a default that depends on the machine is computed."""
        return self._raw(_canonical(key))

    def _raw(self, name: str) -> str | None:
        setting = self._setting(name)
        return setting.value if setting is not None else self._default(name)

    def _setting(self, name: str) -> Setting | None:
        setting = self._settings.get(name)
        if setting is not None and self._unread:
            self._unread.discard((name, setting.value))
        return setting

    # --- resolution ------------------------------------------------------------------------------------------------

    @cached_property
    def _system(self) -> dict[str, Callable[[], str]]:
        """Names that values may refer to although they are not properties."""
        machine = self.machine
        return {
            "user.home": lambda: machine.user_home,
            "user.name": lambda: machine.user_name,
            "user.dir": lambda: machine.working_folder,
        }

    def _default(self, name: str) -> str | None:
        prop = TABLE.find(name)
        if prop is None or prop.default is None:
            return None
        return COMPUTED[name](self, self.machine) if prop.is_computed else prop.default

    def _resolve(self, name: str) -> str | None:
        """Return the value with references replaced; a default that refers to something unset is itself unset."""
        raw = self.raw(name)
        if raw is None or "${" not in raw:
            return raw
        try:
            return self._substitute(raw, (name,), {})
        except _Unset as unset:
            if name not in self._settings:
                return None
            raise ConfigurationError(
                f"{self._stated(name)} refers to ${{{unset.name}}}, which has no value. Set {unset.name}."
            ) from None

    def _substitute(self, text: str, trail: tuple[str, ...], resolved: dict[str, str]) -> str:
        """Return a text with its references replaced.

        trail     the properties whose references have led here
        resolved  the values of the references so far, so that each is followed only once
        """
        parts, length = _REFERENCE.split(text), 0
        for index in range(1, len(parts), 2):
            if (written := parts[index]) not in resolved:
                resolved[written] = self._follow(written, trail, resolved)
            parts[index] = resolved[written]
            if (length := length + len(parts[index])) > SUBSTITUTED_CHARACTERS_MAX:
                raise ConfigurationError(
                    f"{self._stated(trail[0])} gets more than {SUBSTITUTED_CHARACTERS_MAX} characters from its "
                    f"references, which is the limit. Shorten {trail[-1]}."
                )
        return "".join(parts)

    def _follow(self, written: str, trail: tuple[str, ...], resolved: dict[str, str]) -> str:
        """Return the value of one reference."""
        system = self._system.get(written)
        if system is not None:
            return system()
        name = _canonical(written)
        if name in trail:
            circle = " -> ".join([*trail[trail.index(name) :], name])
            raise ConfigurationError(f"{self._place(trail[0])}: properties refer to each other in a circle: {circle}.")
        if len(trail) > REFERENCE_DEPTH_MAX:
            raise ConfigurationError(
                f"{self._stated(trail[0])} leads through more than {REFERENCE_DEPTH_MAX} references in a row, which is "
                "the limit. Write its value directly."
            )
        raw = self.raw(name)
        if raw is None:
            raise _Unset(written)
        return self._substitute(raw, (*trail, name), resolved)

    def _parse(self, key: str, kind: str, convert: Callable[[str], _T]) -> _T:
        name = _canonical(key)
        try:
            return self._parsed[name, kind]  # type: ignore[no-any-return]
        except KeyError:
            value = self._parsed[name, kind] = self._convert(name, self.text(name), convert)
            return value

    def _convert(self, name: str, text: str, convert: Callable[[str], _T]) -> _T:
        try:
            return convert(text)
        except ValueError as error:
            raise ConfigurationError(self._why_invalid(name, text, error)) from None

    def _why_invalid(self, name: str, text: str, reason: ValueError) -> str:
        return f"{self._stated(name)}={shown(name, text)} is not valid: {reason}."

    def _why_unset(self, key: str) -> str:
        if TABLE.find(key) is not None:
            return f"{key} has no value; set it in alluxio-site.properties or with -D{key}=…"
        near = TABLE.nearest(key)
        return f"{key} is not a known property." + (f" Did you mean {near}?" if near else "")

    def _stated(self, name: str) -> str:
        """Return a property with the place that sets it; an option of the command line names it already."""
        place = self._place(name)
        return place if place == f"-D{name}" else f"{place}: {name}"

    def _place(self, name: str) -> str:
        return self.where(name) or "default"


class _Unset(Exception):
    """A reference leads to something unset; never leaves this file."""

    def __init__(self, name: str) -> None:
        self.name = name


def _canonical(key: str) -> str:
    if key in TABLE:
        return TABLE.successor(key) or key if _may_have_successor(key) else key
    prop = TABLE.find(key)
    return prop.name if prop is not None else key


def _may_have_successor(key: str) -> bool:
    """Keep the alias table, which costs a parse of every row, out of ordinary look-ups."""
    return TABLE[key].is_deprecated


def value_problem(conf: Configuration, name: str) -> str | None:
    """Return why the value of a property does not parse, or None when it does."""
    prop = TABLE.find(name)
    try:
        value = conf.text_or_none(name)
        if prop is not None and value is not None:
            values.check(prop, value)
    except ConfigurationError as error:
        return str(error)
    except ValueError as error:
        return conf._why_invalid(name, value or "", error)
    return None


def change_problem(conf: Configuration, name: str, value: str) -> str | None:
    """Return why a property cannot get a value while its process runs, or None when it can."""
    prop = TABLE.find(name)
    if prop is None:
        near = TABLE.advisable(name)
        return f"{name} is not a known property." + (f" Did you mean {near}?" if near else "")
    if not prop.dynamic:
        return f"{name} is read when a process starts: set it in alluxio-site.properties, and restart it."
    try:
        return value_problem(conf.with_overrides({name: value}), name)
    except ConfigurationError as error:
        return str(error)
