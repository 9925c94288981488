"""Adapters that supply the parameters added since commit 777ac35, with values that keep the old behavior."""

from __future__ import annotations

import inspect
from collections.abc import Callable
from typing import Any


class _AddedParameters:
    """An adapter that lets callers use the old signature of a function that has since gained parameters.

    Args:
        names: The old parameters in order, separated by spaces.
        added: Values for the required parameters that the old signature lacks.
    """

    def __init__(self, names: str, /, **added: Any) -> None:
        kind = inspect.Parameter.POSITIONAL_OR_KEYWORD
        self.__signature__ = inspect.Signature([inspect.Parameter(name, kind) for name in ["current", *names.split()]])
        self._added = added

    def __call__(self, current: Callable[..., Any], /, *arguments: Any, **keywords: Any) -> Any:
        values = self.__signature__.bind(current, *arguments, **keywords).arguments
        del values["current"]
        return current(**values, **self._added)


backup = _AddedParameters("namespace cluster include exclude parallel method server rate_limit memory", lock_timeout=30)
restore = _AddedParameters(
    "namespace cluster backup from_cluster create schemas tables replace invisible_key parallel", accept_missing=False
)
drill_report = _AddedParameters("measurement verification", keep_ledger=False)
drain_preflight = _AddedParameters(
    "namespace cluster workflow target node switchover_first eviction_seconds empty_dir unmanaged app_url "
    "app_verify_tls dry_run",
    delete_emptydir_data=None,
    force=None,
)
drain_measure = _AddedParameters(
    "namespace cluster workflow target node switchover_first hold_seconds eviction_seconds empty_dir unmanaged "
    "spread_members max_write_downtime_seconds max_lost_writes steady_seconds settle_seconds timeout_seconds "
    "write_interval_ms writers readers abort_no_quorum_seconds abort_no_primary_seconds abort_write_downtime_seconds "
    "app_url app_verify_tls",
    delete_emptydir_data=None,
    force=None,
)
advise = _AddedParameters("fault timeline settings write_downtime worst_client", cluster="CLUSTER")

restore_options = _AddedParameters(
    "self workflow invisible_key replace must_be_empty take_gtids parallel", accept_missing=False
)
backup_outputs = _AddedParameters("self backup rows bytes seconds", omitted="")
find_backup_outputs = _AddedParameters("self found", version="")
restore_outputs = _AddedParameters(
    "self backup rows seconds seconds_applied gtid gtids_taken aside checked", verdict="complete", missing_objects=""
)
verify_restore_outputs = _AddedParameters("self restored restoration", replay=False)
verify_report_outputs = _AddedParameters("self verdict rto_seconds report html json xml", rpo_seconds=None)
set_topology_outputs = _AddedParameters("self mode primaries goes_back expires summary", wait="")
drill_report_outputs = _AddedParameters(
    "self verdict write_downtime_seconds read_downtime_seconds app_downtime_seconds lost_writes in_doubt_writes "
    "new_primary report html json xml",
    verification=None,
)
