"""Formats the output of `tiphys backups` as a table, a detail page, or JSON-serializable values."""

from collections.abc import Mapping, Sequence
from contextlib import suppress
from datetime import datetime
from textwrap import wrap
from typing import Any

from steps.backups.catalog.model import Backup, Catalog, UnfinishedBackup
from steps.backups.catalog.retention import Decision, decide
from steps.backups.catalog.verifications import Verification
from steps.backups.dump_format.manifest import Manifest
from steps.backups.physical.stored import Recording
from steps.backups.pruning.candidates import candidates_of
from steps.clients.kube.api import Object
from steps.clients.kube.pods import name_of
from steps.clients.s3.bucket import Bucket
from steps.clients.s3.retry import ObjectUnreadable
from steps.cluster.model.resource import Cluster
from steps.core.errors import Refused
from steps.core.text import counted
from steps.runbooks.prune_backups.step import ownership_of, plan_backups, read_rules
from tiphys.runs.printed import submit_command

COLUMNS = ("name", "age", "size", "rows", "made by", "verified rto", "kept as")
MAX_TABLES = 20


def decisions(
    catalog: Catalog,
    clusters: Sequence[Object],
    namespace: str,
    read: Mapping[str, Sequence[str]],
    bucket: Bucket,
) -> dict[str, Decision]:
    """Return the decision that prune-backups would make for each backup, using each cluster's retention rules.

    Args:
        clusters: The InnoDBClusters in `namespace`. Backups of other clusters use the default rules.
        read: The runs that are currently reading each backup, by backup name.
        bucket: The catalog's bucket, from which adoptions and remembered rules are read.
    """
    by_name = {name_of(item): Cluster(item) for item in clusters}
    decided: dict[str, Decision] = {}
    for cluster, backup_namespace in sorted({(item.cluster, item.namespace) for item in catalog.backups}):
        rules = read_rules(by_name.get(cluster) if backup_namespace == namespace else None, {})
        if backup_namespace == namespace:
            # An unreadable prune record must not prevent a listing.
            with suppress(Refused, ObjectUnreadable):
                plan = plan_backups(ownership_of(bucket, catalog, cluster, namespace, rules), rules, read)
                decided |= {item.name: item for item in plan.decisions}
                decided |= {name: Decision(name, True, ("not ours", reason)) for name, reason in plan.foreign.items()}
                continue
        candidates = candidates_of(catalog, catalog.of(cluster, backup_namespace), read)
        decided |= {item.name: item for item in decide(candidates, rules, catalog.at)}
    return decided


def backup_rows(catalog: Catalog, backups: Sequence[Backup], retention: Mapping[str, Decision]) -> list[dict[str, str]]:
    return [
        {
            "name": backup.name,
            "age": age(backup.data_time, catalog.at),
            "size": size(backup.size).replace(" ", ""),
            "rows": "?" if backup.rows is None else number(backup.rows),
            "made by": _kind(backup)
            + ("+key" if backup.encryption and not backup.physical else "")
            + (" (diverged)" if backup.diverged else ""),
            "verified rto": _short_verification(backup.verification, catalog.at),
            "kept as": _short_reason(retention[backup.name]),
        }
        for backup in backups
    ]


def _kind(backup: Backup) -> str:
    if backup.base:
        return "diff"
    return "base" if backup.is_base else backup.method


def total_line(backups: Sequence[Backup]) -> str:
    return f"Total: {size(sum(backup.size for backup in backups))} in {counted(len(backups), 'backup')}"


def base_lines(backups: Sequence[Backup]) -> list[str]:
    """Return wrapped lines that name the base of each differential, and what is wrong with it."""
    lines = [
        backup.describe_base_problem() if backup.base_problem else f"{backup.name} needs {backup.base.name}"
        for backup in backups
        if backup.base
    ]
    return _indented(lines)


def keep_lines(backups: Sequence[Backup]) -> list[str]:
    """Return wrapped lines with the time and the note of each request to keep a backup."""
    return _indented([f"{backup.name} is {backup.keep}" for backup in backups if backup.keep])


def namespace_lines(backups: Sequence[Backup | UnfinishedBackup], namespace: str) -> list[str]:
    """Return a line for each backup that is known to belong to another namespace."""
    return [f"  {each.namespace}: {each.name}" for each in backups if each.namespace not in ("", namespace)]


def _indented(lines: Sequence[str]) -> list[str]:
    return [part for line in lines for part in wrap(line, 78, initial_indent="  ", subsequent_indent="    ")]


def _short_reason(decision: Decision) -> str:
    if not decision.keep:
        return "not kept"
    return decision.label or decision.reasons[0]


def _short_verification(verification: Verification | None, at: datetime) -> str:
    if verification is None:
        return "never"
    rto = "" if verification.rto_seconds is None else f" {seconds(verification.rto_seconds)}"
    if not verification.full:
        rto = " files"
    return f"{verification.verdict} {age(verification.at, at)}{rto}"


def omitted_lines(backups: Sequence[Backup]) -> list[str]:
    """Return wrapped lines that list the invalid SQL views that were left out of each backup."""
    lines = [f"{backup.name}: {', '.join(backup.omitted)}" for backup in backups if backup.omitted]
    return _indented(lines)


def unreadable_lines(unreadable: Mapping[str, str]) -> list[str]:
    """Return wrapped lines for the backups whose tiphys.json cannot be read."""
    lines = [f"{name}: {reason}" for name, reason in unreadable.items()]
    return _indented(lines)


def unfinished_lines(catalog: Catalog, unfinished: Sequence[UnfinishedBackup]) -> list[str]:
    """Return lines that describe each backup folder that contains no finished backup."""
    lines = []
    for backup in unfinished:
        explanation = (
            "running or interrupted; prune-backups removes it after a day" if backup.ours else "another program's dump"
        )
        uploads = f", {len(backup.uploads)} open uploads" if backup.uploads else ""
        lines.append(
            f"  {backup.name}: {size(backup.size)}{uploads}, newest object {age(backup.newest, catalog.at)} old"
        )
        lines.append(f"    ({explanation})")
    return lines


def values_of(backup: Backup, decision: Decision) -> dict[str, Any]:
    """Return a backup as plain values, for JSON and YAML."""
    verification = backup.verification
    return {
        "name": backup.name,
        "cluster": backup.cluster,
        "namespace": backup.namespace,
        **({"owner": backup.owner} if backup.owner else {}),
        "begin": backup.begin.isoformat(),
        "dataTime": backup.data_time.isoformat(),
        "end": backup.end.isoformat(),
        "rows": backup.rows,
        "bytes": backup.size,
        "method": backup.method,
        **({"isBase": True} if backup.is_base else {}),
        **({"base": backup.base.name, "baseProblem": backup.base_problem} if backup.base else {}),
        "selection": backup.selection,
        **({"diverged": True} if backup.diverged else {}),
        "omitted": list(backup.omitted),
        "encryption": dict(backup.encryption) if backup.encryption else None,
        "serverVersion": backup.server_version,
        "gtidExecuted": backup.gtid_executed,
        **({"gtidAfter": backup.gtid_after} if backup.physical else {}),
        "verification": verification
        and {
            "verdict": verification.verdict,
            "at": verification.at.isoformat(),
            "rtoSeconds": verification.rto_seconds,
            "rpoSeconds": verification.rpo_seconds,
            "run": verification.run,
            "report": verification.report,
        },
        **({"keptUntil": backup.keep.until.isoformat(), "note": backup.keep.note} if backup.keep else {}),
        "kept": decision.keep,
        "because": list(decision.reasons),
    }


def page(
    backup: Backup,
    manifest: Manifest,
    decision: Decision,
    at: datetime,
    bucket: str,
    prefix: str,
    namespace: str,
    location: Mapping[str, str] | None,
) -> list[str]:
    """Return the lines that `tiphys backups show` prints. `location` has the parameters that find the backup."""
    selection = {"backup": backup.name, **(location or {})}
    encryption = "none"
    if backup.encryption:
        encryption = " ".join(
            f"{key}={value}" for key, value in backup.encryption.items() if not isinstance(value, dict)
        )
    facts = {
        "cluster": f"{backup.namespace}/{backup.cluster} (MySQL {backup.server_version})",
        "snapshot": f"{backup.begin:%Y-%m-%d %H:%M:%S %Z} ({age(backup.begin, at)} ago)",
        "behind": manifest.behind,
        "took": seconds((backup.end - backup.begin).total_seconds()),
        "size": f"{size(backup.size)} in {len(manifest.files)} files",
        "rows": "not counted" if backup.rows is None else f"{backup.rows:,}",
        "made by": backup.method,
        "base": ", which ".join(filter(None, [backup.base.name, backup.base_problem])) if backup.base else "",
        "new base": f"because {manifest.base_reason}" if manifest.is_base else "",
        "owner": backup.owner,
        "contains only": backup.selection,
        "diverged": f"has only the data of {manifest.pod}; `latest` skips it" if backup.diverged else "",
        "omitted": f"{', '.join(backup.omitted)} (broken views)" if backup.omitted else "",
        "encrypted": encryption,
        "verified": _describe_verification(backup, at, namespace if location else backup.namespace, selection),
        "kept" if decision.keep else "not kept": "; ".join(decision.reasons),
        "location": f"s3://{bucket}/{'' if backup.unprefixed else prefix}backups/{backup.name}/",
        "gtids": backup.gtid_executed[:200] or "none",
    }
    if manifest.physical:
        recording = Recording.of(manifest)
        needs = ("version_compile_os", "version_compile_machine", "collation_server")
        facts["gtids after"] = backup.gtid_after[:200]
        facts["unpacked"] = f"about {size(recording.disk_bytes)}"
        facts["needs"] = ", ".join(recording.settings.get(name, "?") for name in needs)
        facts["needs"] += ", a keyring" if recording.encrypted_tablespaces else ""
    if manifest.keyless:
        facts["no key"] = f"{', '.join(manifest.keyless[:5])}: restore with invisible-key=true"
    width = max(map(len, facts))
    lines = [backup.name, *(f"  {key.ljust(width)}  {value}" for key, value in facts.items() if value)]
    rows = [
        (count, f"{schema}.{table}") for schema, tables in manifest.tables.items() for table, count in tables.items()
    ]
    if rows:
        rows.sort(key=lambda pair: (-pair[0], pair[1]))
        lines += ["", f"  {len(rows)} tables:"]
        lines += [f"  {count:>14,}  {name}" for count, name in rows[:MAX_TABLES]]
        lines += [f"  and {len(rows) - MAX_TABLES} more (-o json)"] if len(rows) > MAX_TABLES else []
    target = {"cluster": "..."}
    if manifest.physical:  # A physical backup can only be restored into a new cluster.
        target = {"cluster": "NEW", "create": "true", **({"like": "backup"} if manifest.cluster_spec else {})}
    return [*lines, "", f"Restore it: {submit_command('restore', namespace, **target, **selection)}"]


def _describe_verification(backup: Backup, at: datetime, namespace: str, selection: Mapping[str, str]) -> str:
    verification = backup.verification
    if verification is None:
        return f"never: {submit_command('verify-backup', namespace, cluster=backup.cluster, **selection)}"
    times = [] if verification.full else ["only its files were read"]
    times += [f"RTO {seconds(verification.rto_seconds)}"] if verification.rto_seconds is not None else []
    times += [f"RPO {seconds(verification.rpo_seconds)}"] if verification.rpo_seconds is not None else []
    run = f"; see `tiphys report {verification.run} -n {namespace}`" if verification.run else ""
    return f"{verification.verdict} {age(verification.at, at)} ago ({', '.join(times) or 'no times'}){run}"


def age(then: datetime, now: datetime) -> str:
    """Format the time from `then` to `now` compactly, such as 40s, 12m, 14h or 3d."""
    passed = max((now - then).total_seconds(), 0)
    for limit, length, unit in ((120, 1, "s"), (7200, 60, "m"), (172_800, 3600, "h")):
        if passed < limit:
            return f"{passed // length:.0f}{unit}"
    return f"{passed // 86_400:.0f}d"


def seconds(value: float) -> str:
    """Format a duration compactly, such as 41s, 12m or 3.5h."""
    if value < 120:
        return f"{value:.0f}s"
    return f"{value / 60:.0f}m" if value < 7200 else f"{value / 3600:.1f}h"


def size(count: int) -> str:
    """Format a byte count, such as 12 B or 3.4 MB."""
    return f"{number(count, space=True)}B"


def number(count: int, *, space: bool = False) -> str:
    """Format a number compactly, such as 950 or 3.7M."""
    value, gap = float(count), " " * space
    for unit in ("", "k", "M", "G", "T", "P"):
        if value < 999.5 or unit == "P":
            shown = f"{value:.1f}" if unit and value < 9.95 else f"{value:.0f}"
            return f"{shown}{gap}{unit}"
        value /= 1000
    raise AssertionError("unreachable: the loop returns at the last unit")
