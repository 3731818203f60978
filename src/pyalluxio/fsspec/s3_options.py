"""What the options of s3fs mean for the cluster; pure. `storage` is always the `storage_options` of a file system."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any
from urllib.parse import parse_qsl

from pyalluxio.errors import InvalidArgument
from pyalluxio.ufs import attributes, content_types, object_options
from pyalluxio.ufs.attributes import NO_ATTRIBUTES, Attributes

_HEADERS = {
    "ContentType": "content-type",
    "CacheControl": "cache-control",
    "ContentDisposition": "content-disposition",
    "ContentEncoding": "content-encoding",
    "ContentLanguage": "content-language",
}
_KEPT = frozenset({*_HEADERS, "Metadata", "Tagging"})
_OPTIONS = {argument: name for name, argument in object_options.ARGUMENTS.items()} | {"acl": object_options.ACL}


def picked(options: Mapping[str, Any], *names: str) -> dict[str, Any]:
    """Return those of these options that are given."""
    return {name: options[name] for name in names if options.get(name) is not None}


def endpoint_of(storage: Mapping[str, Any]) -> str:
    """Return the address of the service; "" if there is none."""
    return str(storage.get("endpoint_url") or (storage.get("client_kwargs") or {}).get("endpoint_url") or "")


def properties_of(storage: Mapping[str, Any]) -> dict[str, str]:
    """Return the client's properties: a written object is in its bucket, and the keys serve for direct reads.

    A program with `s3://` URLs expects that of a bucket, also in a cluster whose default write type is another one.
    """
    properties = {"alluxio.user.file.writetype.default": "CACHE_THROUGH"}
    if storage.get("key") and storage.get("secret") and not storage.get("token"):
        properties |= {"s3a.accessKeyId": storage["key"], "s3a.secretKey": storage["secret"]}
    return properties


def why_direct(storage: Mapping[str, Any]) -> str:
    """Return why the cluster cannot do what these options ask for; "" if it can."""
    lacking = sorted((storage.get("s3_additional_kwargs") or {}).keys() - _KEPT)
    lacking += ["version_aware"] if storage.get("version_aware") else []
    return f"the cluster does not support the option {lacking[0]}" if lacking else ""


def with_guessed_type(local_path: str, storage: Mapping[str, Any], options: Mapping[str, Any]) -> dict[str, Any]:
    """Return the options of an upload with the content type that the file's name suggests, unless they have one."""
    guessed = (storage.get("s3_additional_kwargs") or {}).get("ContentType") or content_types.by_name(local_path)
    return {"ContentType": guessed, **options}


def arguments_in(options: Mapping[str, Any]) -> dict[str, Any]:
    """Return the arguments of S3 in the options of a call. They begin with a capital; others tune the transfer."""
    given = {**(options.get("s3_additional_kwargs") or {}), **options}
    return {name: value for name, value in given.items() if value and (name[0].isupper() or name == "acl")}


def of_open(storage: Mapping[str, Any], options: Mapping[str, Any], mode: str) -> dict[str, Any]:
    """Return the options of `AlluxioFileSystem.open` for those of s3fs. Raises like `of_write`."""
    wanted = picked(options, "block_size", "autocommit")
    if "r" not in mode:
        return wanted | of_write(storage, options)
    _require_supported(arguments_in(options).keys() - _KEPT - (_OPTIONS.keys() - {"ExpectedBucketOwner"}))
    defaults = {"block_size": storage.get("default_block_size"), "cache_type": storage.get("default_cache_type")}
    return picked(defaults, *defaults) | wanted | picked(options, "cache_type", "cache_options")


def of_write(storage: Mapping[str, Any], options: Mapping[str, Any], old: Attributes = NO_ATTRIBUTES) -> dict[str, Any]:
    """Return the options of a new file. Raises InvalidArgument: an argument would not reach the bucket.

    old  the attributes of an object that is appended to
    """
    arguments = {**arguments_in(storage), **arguments_in(options)}
    _require_supported(arguments.keys() - _KEPT - _OPTIONS.keys())
    if not arguments and old == NO_ATTRIBUTES:
        return {}
    wanted = Attributes(
        {**old.headers, **{header: arguments[name] for name, header in _HEADERS.items() if name in arguments}},
        {**old.metadata, **{name.lower(): value for name, value in arguments.get("Metadata", {}).items()}},
        dict(parse_qsl(arguments.get("Tagging", ""), keep_blank_values=True)) or old.tags,
        kept=old.kept,
        requested={_OPTIONS[name]: str(value) for name, value in arguments.items() if name in _OPTIONS},
    )
    return {"xattr": attributes.as_written(attributes.of_request(wanted))}


def _require_supported(lacking: set[str]) -> None:
    if lacking:
        raise InvalidArgument(
            f"The cluster does not support the argument {min(lacking)}. Leave it out, or put it into "
            "s3_additional_kwargs of the storage options: that file system then uses the bucket directly."
        )
