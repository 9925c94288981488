"""Finds what does not travel through the archive, and would be missing after a promotion."""

import math
from collections.abc import Iterator
from contextlib import suppress

from steps.backups.binlogs.archive.spans import belongs_to
from steps.backups.catalog.listing import finished_backups
from steps.backups.catalog.model import Backup
from steps.backups.catalog.recent import recent_backups
from steps.backups.dump_format.layout import backup_prefix
from steps.backups.dump_format.manifest import Manifest
from steps.backups.dump_format.source import stored_manifest
from steps.backups.dump_format.source_settings import MANAGED, read_settings, read_variables
from steps.clients.kube.errors import NotFound
from steps.clients.mysql.option_file import same_value, settings_of
from steps.clients.mysql.version import parse_version
from steps.cluster.health.config_drift import PER_MEMBER
from steps.cluster.operations.standby_fence import Primary
from steps.cluster.state.application_login import ApplicationLogin, read_logins
from steps.core.documents import lookup
from steps.core.errors import StepError
from steps.core.parameters import OBJECT_NAME
from steps.core.polling import now
from steps.core.text import join_names
from steps.orchestration.standby.exemptions import Exemptions
from steps.orchestration.standby.records import FOLDER as SWITCHES
from steps.orchestration.standby.source import Source

INTERVAL_SECONDS = 300

Risk = tuple[str, str]
"""The observation and its remedy."""


class Readiness:
    """Compares a standby with what the source's newest backup has recorded."""

    def __init__(self) -> None:
        self._checked_at = -math.inf
        self._risks: list[Risk] = []

    def risks(self, primary: Primary, source: Source) -> list[Risk]:
        if now() - self._checked_at >= INTERVAL_SECONDS:
            self._risks = [*_exemptions(primary), *_secrets(primary), *_records(source)]
            try:
                self._risks += _differences(primary, _newest_manifest(source))
            except StepError as error:
                self._risks.append(
                    (f"the source's settings are unknown: {str(error).rstrip('.')}", "back up the source")
                )
            self._checked_at = now()
        return self._risks


def _newest_first(source: Source) -> Iterator[Backup]:
    yield from recent_backups(source.bucket, source.extent.archive.history.cluster)
    yield from finished_backups(source.bucket, source.extent.archive.history.cluster)


def _newest_manifest(source: Source) -> Manifest:
    for backup in _newest_first(source):
        if belongs_to(backup, source.extent.archive.history):
            return stored_manifest(source.bucket, backup_prefix(backup.name))
    raise StepError("it has no backup")


def _records(source: Source) -> Iterator[Risk]:
    try:
        source.other_successor("")
    except StepError as error:
        seen = f"it is unknown whether the source still takes the writes: {str(error).rstrip('.')}"
        yield seen, f"make the folder {SWITCHES} of the source's bucket readable"


def _exemptions(primary: Primary) -> Iterator[Risk]:
    if accounts := Exemptions(primary).accounts():
        yield (
            f"the fence does not bind {join_names(accounts)}",
            "at the source, revoke SUPER and CONNECTION_ADMIN from them, or lock them",
        )


def _secrets(primary: Primary) -> Iterator[Risk]:
    for login in read_logins(primary.cluster, primary.connection):
        if not login.secret and not _has_copied_secret(primary, login):
            seen = f"no Secret here has the password of {login.user}@%"
            yield seen, f"copy the Secret {login.account.secret} from the source's site, and change its host names"


def _has_copied_secret(primary: Primary, login: ApplicationLogin) -> bool:
    name = login.account.secret
    with suppress(NotFound):
        if name and not OBJECT_NAME.problem(name):
            password = primary.cluster.kube.secret(name).get("password", "")
            return not ApplicationLogin(login.user, name, login.account, password).is_rejected
    return False


def _differences(primary: Primary, manifest: Manifest) -> Iterator[Risk]:
    version, source_version = parse_version(primary.member.version), parse_version(manifest.server_version)
    if version and source_version and version < source_version:
        yield f"it has MySQL {version}, but its source has {source_version}", "run upgrade-cluster on the standby"
    theirs, ours = manifest.settings, read_settings(primary.connection)
    if lacking := sorted({*theirs.components, *theirs.plugins} - {*ours.components, *ours.plugins}):
        yield f"it lacks the source's {join_names(lacking)}", "install these components or plugins on each member"
    spec = lookup(manifest.cluster_spec, "spec") or {}
    if "keyring" in spec and "keyring" not in primary.cluster.read().spec:
        yield "it lacks the source's keyring", "create a standby with like=backup"
    chosen = {**settings_of(spec.get("mycnf", "")), **theirs.persisted}
    wanted = {
        name: value for name, value in chosen.items() if not (MANAGED.fullmatch(name) or PER_MEMBER.fullmatch(name))
    }
    wanted |= theirs.variables
    current = read_variables(primary.connection, wanted)
    if others := [
        f"{name}={value}"
        for name, own in current.items()
        if (value := wanted[name]) is not None and not same_value(value, own)
    ]:
        yield f"the source has other settings: {join_names(others)}", "apply them with set-config"
