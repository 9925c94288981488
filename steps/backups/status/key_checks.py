"""Health checks for the keys that a cluster's backups and binlogs need."""

import os
from collections.abc import Iterator, Sequence
from contextlib import closing
from dataclasses import replace

from steps.backups.binlogs.archive.incomplete import lenient_archives_of
from steps.backups.binlogs.archive.key_periods import KeyPeriod, key_periods
from steps.backups.catalog.model import Backup, Catalog
from steps.backups.encryption import PLAIN, Keyring
from steps.backups.key_policy import SECRET
from steps.backups.status.backups import backup_status
from steps.backups.status.keys import UsableKeys, needed_keys, usable_keys, why_unusable
from steps.clients.s3.bucket import Bucket
from steps.cluster.health.finding import CRITICAL, OK, WARNING, Finding, first
from steps.cluster.model.resource import Cluster
from steps.core.advice import Advice, manual
from steps.core.errors import StepError
from steps.core.submission import submit

_CHECK = "backup-key"


def check_keys(cluster: Cluster, catalog: Catalog | str) -> Iterator[Finding]:
    """Check the step's keys against the bucket. A step that does not receive the keys has no findings."""
    try:
        Keyring.read(os.environ)
    except StepError as error:
        yield Finding(
            _CHECK, CRITICAL, str(error), "backups, archiving and restores fail", f"correct the Secret {SECRET}"
        )
        return
    keys = usable_keys(os.environ)
    if keys is None or isinstance(catalog, str):
        return
    backups = [backup for backup in catalog.of(cluster.name, cluster.namespace) if not backup.foreign]
    periods, damage = _read_periods(cluster) if backups else ([], [])
    # If no backup is encrypted, judge the newest unencrypted one, so that the finding names the cause.
    latest = backup_status(cluster, catalog).name or backup_status(cluster, replace(catalog, refuses_plain=False)).name
    findings = judge_keys(backups, latest, periods, keys)
    yield from (each for each in findings if each.severity != OK or not damage)
    if damage and keys != {PLAIN}:
        seen = f"the binlogs could not be checked: {damage[0]}"
        yield Finding(_CHECK, WARNING, seen, "they may need a missing key", "correct that, and check again")


def _read_periods(cluster: Cluster) -> tuple[list[KeyPeriod], list[str]]:
    periods: list[KeyPeriod] = []
    damage: list[str] = []
    try:
        with closing(Bucket.from_environment()) as bucket:
            for archive in lenient_archives_of(bucket, cluster.namespace, cluster.name, damage):
                periods += key_periods(archive.extent())
    except StepError as error:
        damage.append(str(error))
    return periods, damage


def judge_keys(backups: Sequence[Backup], latest: str, periods: Sequence[KeyPeriod], keys: UsableKeys) -> list[Finding]:
    """Compare the needs of one cluster's backups with `keys`. `latest` names the newest usable backup."""
    needs = {backup.name: needed_keys(backup, periods) for backup in backups}
    findings = _judge_latest(backups[0].cluster, latest, needs.pop(latest), keys) if latest in needs else []
    if older := [name for name, needed in needs.items() if needed - keys]:
        missing = {key for name in older for key in needs[name] - keys}
        seen = f"a recovery from {first(older, 3)} needs {_describe(missing)}"
        reason = f"Some times after {older[-1]} cannot be recovered."
        wait = Advice(reason=reason, manual="Wait until these backups are pruned.", waits=True)
        means = "some earlier times cannot be recovered"
        findings.append(Finding("older-keys", WARNING, seen, means, advice=[*_add_keys(missing), wait]))
    return findings


def _judge_latest(cluster: str, name: str, needed: set[str], keys: UsableKeys) -> list[Finding]:
    back_up = submit("backup", "A new backup uses the current key.", cluster=cluster)
    if missing := needed - keys:
        seen = f"a recovery from the newest backup {name} needs {_describe(missing)}"
        means = "the latest data cannot be recovered"
        return [Finding(_CHECK, CRITICAL, seen, means, advice=[*_add_keys(missing), back_up])]
    if keys == {PLAIN}:
        return []
    return [Finding(_CHECK, OK, f"the Secret has the keys for {name} and any binlogs after it")]


def _describe(missing: set[str]) -> str:
    return ", and ".join(map(why_unusable, sorted(missing)))


def _add_keys(missing: set[str]) -> list[Advice]:
    return [
        manual(f"Add the key with fingerprint {key} to `previous` in the Secret {SECRET}.", "Stored data needs it.")
        for key in sorted(missing - {PLAIN})
    ]
