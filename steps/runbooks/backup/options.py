"""The parameters of the backup step."""

from dataclasses import dataclass

import click

from steps.backups.dump_format.manifest import PHYSICAL
from steps.backups.dumping.snapshot import LOCK_TIMEOUT_SECONDS
from steps.clients.mysql.name_pattern import PATTERNS, split_patterns
from steps.core.declare import TargetOptions, option_field
from steps.core.errors import BadParameters
from steps.core.parameters import OBJECT_NAME
from steps.runbooks.backup.base_choice import BASE_AGE_DAYS

DEFAULT_KEEP_DAYS = 30


@dataclass(frozen=True, kw_only=True)
class BackupOptions(TargetOptions):
    include: str | None = option_field(
        type=PATTERNS,
        default=None,
        help="Schemas and tables (schema.table) to back up, separated by commas; * and ? are wildcards. Put "
        "names that contain a dot in backticks. By default, everything is backed up.",
    )
    exclude: str | None = option_field(
        type=PATTERNS, default=None, help="Schemas and tables to exclude, in the same format as include."
    )
    parallel: int = option_field(type=click.IntRange(1, 32), default=4, help="Number of connections that read rows.")
    method: str = option_field(
        type=click.Choice(["tiphys", "operator", PHYSICAL]),
        default="tiphys",
        help="Backup method. With `tiphys`, this step writes a dump. With `operator`, Oracle's operator writes the "
        "dump for a MySQLBackup, and this step reads it back to verify it. With `physical`, this step stores an "
        "encrypted copy of the InnoDB files. That copy restores much faster, but only in full and only into the same "
        "MySQL series.",
    )
    server: str | None = option_field(
        type=OBJECT_NAME,
        default=None,
        help="Server to read from: a pod name, primary or secondary. The default is the secondary with the "
        "least lag, or the primary if no secondary catches up. With any other value, such a lag fails the run.",
    )
    rate_limit: float = option_field(
        type=click.FloatRange(min=0),
        default=0,
        help="Maximum read rate in MB of row data per second, across all connections. Use 0 for no limit.",
    )
    lock_timeout: int = option_field(
        type=click.IntRange(0, 3600),
        default=LOCK_TIMEOUT_SECONDS,
        help="Seconds to wait for running statements that change tables or accounts before the backup fails. "
        "Queries and writes are not blocked during this wait.",
    )
    memory: int | None = option_field(
        type=click.IntRange(min=144),
        default=None,
        help="Memory for the step, in MiB. With less memory, it uses fewer connections and smaller upload parts. If "
        "empty, it is 256 plus 35 for each connection beyond four, within the memory limit of the pod.",
    )
    allow_diverged: bool = option_field(
        type=click.BOOL,
        default=False,
        help="Back up the member in `server`, a pod name or `primary`, even if it has diverged or left the group. "
        "Such a backup lacks data that only the other members have, and `latest` skips it.",
    )
    exact_json: bool = option_field(
        type=click.BOOL,
        default=True,
        help="Keep the types of decimal, temporal and binary values in JSON documents. If false, a dump reads such "
        "tables faster, but these values are restored as doubles and strings.",
    )
    differential: bool = option_field(
        type=click.BOOL,
        default=False,
        help="With method=physical, store only the changes since a base. The run takes a new base if it needs one.",
    )
    base_age_days: int = option_field(
        type=click.IntRange(0, 3650),
        default=BASE_AGE_DAYS,
        help="With differential=true, take a new base if the last one has this age. 0 takes one now.",
    )
    keep_days: int | None = option_field(
        type=click.IntRange(0, 36500),
        default=None,
        help="Keep the backup for this many days, whatever the retention rules say. With 0, only those rules apply. "
        f"If empty, it is {DEFAULT_KEEP_DAYS}, or 0 for a scheduled backup.",
    )
    note: str | None = option_field(default=None, help="Why the backup is kept. Lists show this text.")

    def check(self) -> None:
        """Raise BadParameters if the options conflict."""
        if self.note and self.keep_days == 0:
            raise BadParameters("note says why a backup is kept, but keep-days is 0. Omit one of them.")
        if self.method == "operator" and (self.server or self.rate_limit):
            raise BadParameters(
                "method=operator does not support server or rate-limit, because the operator controls the dump. Omit "
                "both parameters."
            )
        if self.method == PHYSICAL and (split_patterns(self.include) or split_patterns(self.exclude)):
            raise BadParameters(
                "method=physical does not support include or exclude, because it copies the whole server. Omit both "
                "parameters, or use method=tiphys."
            )
        if self.differential and self.method != PHYSICAL:
            raise BadParameters("differential=true compares InnoDB pages, so it needs method=physical. Set that too.")
        if self.allow_diverged and self.server in (None, "", "secondary"):
            raise BadParameters(
                "allow-diverged=true requires a specific member to read from. Set server to a pod name or to primary, "
                "and use method=tiphys."
            )
