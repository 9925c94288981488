"""The guards of a restore into a masked or temporary cluster."""

from steps.backups.loading.missing import MOST_NAMES
from steps.backups.masking.plan import MaskedPlan
from steps.backups.restore_role import RestoreRole
from steps.cluster.model.client import Kube
from steps.cluster.model.policy.expiry import check_ttl, set_expiry
from steps.cluster.model.resource import Cluster
from steps.cluster.model.spec.creation import is_created_by_this_run
from steps.core.errors import BadParameters
from steps.core.log import log
from steps.core.text import counted, join_names
from steps.runbooks.restore.options import BackupSelection


def check_copy_options(options: BackupSelection, role: RestoreRole, *, replays: bool) -> None:
    if options.mask and replays:
        raise BadParameters("Replayed binlogs cannot be masked. Omit until and the GTIDs, or omit mask.")
    if (options.mask or options.ttl) and role is not RestoreRole.COPY:
        raise BadParameters(f"Only a copy can have mask or ttl, but the role is {role}. Set role=copy.")


def check_destination(kube: Kube, cluster: Cluster, options: BackupSelection) -> None:
    """Raise Refused if an existing cluster may not get the `ttl`."""
    if options.ttl:
        check_ttl(kube, cluster, options.ttl, is_new=is_created_by_this_run(cluster))


def start_expiry(kube: Kube, created: Cluster, ttl: str | None) -> None:
    """Make a new cluster temporary at once, so that it also expires if its restore fails."""
    if ttl:
        set_expiry(kube, created, ttl)


def describe_copy(options: BackupSelection, masked: MaskedPlan | None, *, replaces: bool) -> list[str]:
    """Return the lines of the plan that say what `mask` and `ttl` do."""
    lines = _describe_masks(masked, replaces=replaces) if masked else []
    if options.ttl:
        lines.append(f"Let reap delete {options.cluster} without a backup {options.ttl} after the restore.")
    return lines


def summarize_masks(masked: MaskedPlan) -> str:
    """Return the sentences for the result of a masked restore."""
    summary = f"The rows are masked by {masked.rules.config_map}, and logins come from create-database."
    if kept := masked.kept_by_type:
        summary += f" Unmasked because of keep-types: {join_names(kept, 5)}."
    return summary


def _describe_masks(masked: MaskedPlan, *, replaces: bool) -> list[str]:
    tables = masked.plan.tables
    lines = [f"Mask {counted(sum(len(table.masks) for table in tables), 'column')}, and copy no passwords."]
    if masked.kept_by_type:
        log("restore-planned", action="Keep by type", objects=masked.kept_by_type)
        lines.append(f"Unmasked because of keep-types: {join_names(masked.kept_by_type, MOST_NAMES)}")
    if masked.empty:
        log("restore-planned", action="Leave empty", objects=masked.empty)
        lines.append(f"Empty because of no-rows: {join_names(masked.empty, MOST_NAMES)}")
    if replaces:
        lines.append("The replaced tables are dropped, and cannot be brought back.")
    return lines
