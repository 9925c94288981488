"""The options objects of the restore's steps."""

from dataclasses import dataclass

import click

from steps.backups.key_policy import accept_option
from steps.backups.like import like as like_option
from steps.backups.mirror.location import LocationOptions
from steps.backups.recovery.target import RecoveryOptions
from steps.backups.restore_role import AUTO, RestoreRole, given_role, role_option
from steps.backups.restoring.stored_request import parameters_of
from steps.cluster.model import options as shared
from steps.cluster.model.policy.expiry import ttl_option
from steps.cluster.model.spec import options as spec_options
from steps.cluster.model.spec.innodbcluster import KEEP, SETTINGS, VERSION, ClusterRequest
from steps.core.declare import TargetOptions, option_field
from steps.core.parameters import OBJECT_NAME, as_text
from steps.runbooks.restore import request

_STORED = (
    *("backup", "from_cluster", "schemas", "tables", "until", "until_gtid", "before_gtid", "skip_gtid"),
    *("invisible_key", "accept_missing", "like", "from_bucket", "from_namespace", "accept", "mask", "ttl"),
)


@dataclass(frozen=True, kw_only=True)
class BackupSelection(LocationOptions, RecoveryOptions):
    """The options that find-backup and restore have in common."""

    backup: str = option_field(request.backup)
    from_cluster: str | None = option_field(request.from_cluster)
    schemas: str | None = option_field(request.schemas)
    tables: str | None = option_field(request.tables)
    invisible_key: bool = option_field(request.invisible_key)
    accept_missing: bool = option_field(request.accept_missing)
    accept: str | None = option_field(accept_option)
    keep_events_disabled: bool | None = option_field(request.keep_events_disabled)
    role: str = option_field(role_option)
    mycnf: str | None = option_field(
        type=SETTINGS,
        default=None,
        help="Server settings of a new cluster, as name=value pairs separated by semicolons. They override the "
        "backup's settings.",
    )
    like: str | None = option_field(like_option)
    abandon: bool = option_field(request.abandon)
    dry_run: bool = option_field(shared.dry_run)
    mask: str | None = option_field(
        type=OBJECT_NAME,
        default=None,
        help="ConfigMap whose rules.yaml masks the rows while they are loaded. The copy gets no passwords of the "
        "source. With replace, the old tables are dropped.",
    )
    ttl: str | None = option_field(ttl_option)

    @property
    def origin(self) -> str:
        """The cluster that `backup=latest` refers to."""
        return self.from_cluster or self.cluster

    def stored(self, **others: object) -> dict[str, str]:
        """Return the parameters that are stored with the restore, so that it can be repeated."""
        values = {name: getattr(self, name) for name in _STORED}
        if self.keep_events_disabled is not None:
            values["keep_events_disabled"] = as_text(self.keep_events_disabled)
        if self.role != AUTO:
            values["role"] = self.role
        return parameters_of(**values, **others)


@dataclass(frozen=True, kw_only=True)
class NewClusterOptions(LocationOptions, TargetOptions):
    """The options of clone-backup and create-copy."""

    backup: str = option_field(request.backup)
    accept: str | None = option_field(accept_option)
    like: str | None = option_field(like_option)
    role: str = option_field(role_option)
    servers: int | None = option_field(spec_options.servers)
    start_with: int = option_field(
        type=click.IntRange(1, 9), default=1, help="Number of servers while the backup is loaded or cloned."
    )
    routers: int | None = option_field(spec_options.routers)
    storage: str | None = option_field(spec_options.storage)
    version: str | None = option_field(
        type=VERSION,
        default=None,
        help="MySQL version. If empty, a physical backup's version is used, or else the newest LTS release.",
    )
    mycnf: str | None = option_field(
        type=SETTINGS, default=None, help="Server settings, which override those of the source."
    )
    environment: str = option_field(
        type=click.Choice(["test", "production", KEEP]),
        default=KEEP,
        help="Purpose of the cluster. With keep and `like`, it is the source's, but a copy is not production.",
    )
    drills: str = option_field(
        type=click.Choice(["allowed", "forbidden", KEEP]),
        default=KEEP,
        help="Whether drills may inject faults. With keep, they are forbidden.",
    )
    cpu: str | None = option_field(spec_options.cpu)
    memory: str | None = option_field(spec_options.memory)
    storage_class: str | None = option_field(spec_options.storage_class)
    profile: str | None = option_field(spec_options.profile)
    ttl: str | None = option_field(ttl_option)

    @property
    def restore_role(self) -> RestoreRole:
        return given_role(self.role) or RestoreRole.COPY

    @property
    def requested(self) -> ClusterRequest:
        return spec_options.request_of(self)
