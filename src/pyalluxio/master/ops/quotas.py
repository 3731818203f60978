"""Setting and removing quotas. Only superusers may, and repeating a call changes nothing further."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from msgspec.structs import replace

from pyalluxio.errors import FailedPrecondition, InvalidPath
from pyalluxio.master.ops import checks
from pyalluxio.master.ops.context import OpContext
from pyalluxio.master.state import features
from pyalluxio.master.state.quotas import NO_QUOTA, Holder, Kind, Quotas, entry_of, stored_in

# Each is an attribute of the root, a row for every worker, and a label in the metrics.
QUOTAS_MAX = 1_000


def change(context: OpContext, holder: Holder, values: Mapping[str, Any]) -> None:
    """Change some fields of a quota; its other ones stay.

    Raises:  AccessDenied; FileDoesNotExist; InvalidPath: not a folder; FailedPrecondition: old masters, or too many.
    """
    checks.check_superuser(context)
    if not features.is_on(context.tx, features.Feature.EXTENSIONS):
        raise FailedPrecondition(features.why_off(features.Feature.EXTENSIONS))
    quotas = Quotas(stored_in(context.tx)).by_holder
    before = quotas.get(holder, NO_QUOTA)
    if holder not in quotas:
        if holder.kind is Kind.FOLDER and not checks.existing(context, holder.name)[1].is_directory:
            raise InvalidPath(f'Path "{holder.name}" is a file; set the quota on a folder.')
        if len(quotas) >= QUOTAS_MAX:
            raise FailedPrecondition(
                f"The cluster has {QUOTAS_MAX:,} quotas, the maximum. Remove one, or use `alluxio quota set --default`."
            )
    if (after := replace(before, **values)) != before:
        context.emit(entry_of(holder, after))


def remove(context: OpContext, holder: Holder) -> None:
    """Remove a quota, if there is one. Raises AccessDenied."""
    checks.check_superuser(context)
    if holder.key in stored_in(context.tx):
        context.emit(entry_of(holder, NO_QUOTA))
