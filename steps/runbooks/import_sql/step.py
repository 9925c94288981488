"""The `import-sql` step, which loads a SQL file from S3 into all members of a cluster."""

import os
import time
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, replace
from functools import cached_property

import click

from steps.backups.encryption import Keyring
from steps.backups.key_policy import accept_option, accept_unencrypted
from steps.backups.loading.rows import Target
from steps.backups.loading.state import is_swapped
from steps.backups.loading.write_set_history import short_history
from steps.backups.restoring.primary import find_primary, wait_for_load
from steps.backups.restoring.unfinished import UnfinishedRestore, read_unfinished
from steps.clients.mysql.connection import Connection
from steps.clients.mysql.name_pattern import NameList
from steps.clients.s3.bucket import Bucket
from steps.cluster.model import client
from steps.cluster.model import options as shared
from steps.cluster.model.options import RunOptions, resubmit
from steps.cluster.model.policy import approved_plan
from steps.cluster.model.policy.declared import read_declarations
from steps.cluster.model.policy.masked import require_unmasked
from steps.cluster.state.restores.scope import read_existing_objects
from steps.cluster.state.restores.state import ENDED_PHASES, IN_PLACE, read_restores
from steps.cluster.state.topology import Topology, read_topology
from steps.core.advice import check_cluster, offer
from steps.core.declare import option_field, parameter, step
from steps.core.errors import Incomplete, StepError, Temporary
from steps.core.log import log
from steps.core.parameters import Text
from steps.core.termination import fail_on_sigterm
from steps.core.text import counted, join_names
from steps.orchestration.frame.change import Change
from steps.orchestration.frame.plan import Plan
from steps.runbooks.import_sql.runbook import RUNBOOK
from steps.sql_import.load import Request, Result, check_existing, import_file
from steps.sql_import.script.server import remove_recorded, scratch_on_demand
from steps.sql_import.stored_file import StoredFile

KEY = Text("a key in the bucket", "A-Za-z0-9_./+=@:, ()-", 900, first="A-Za-z0-9_", example="imports/shop.sql.gz")
SCHEMA = NameList("a schema name", "A-Za-z0-9_$-", 64, form="names")
_ACCOUNT = Text("an account", "A-Za-z0-9_.%@:/-", 288, first="A-Za-z0-9_", example="shop@%")
_TIME_ZONE = Text("a time zone", "A-Za-z0-9_/:+-", 64, example="+01:00")
MAX_NOTES = 100
"""Maximum number of adaptations or skipped statements in the summary. The log has all of them."""


@dataclass(frozen=True, kw_only=True)
class ImportOptions(shared.RunOptions):
    file: str = option_field(required=True, type=KEY, help="Key of the SQL file in the bucket, without s3-prefix.")
    schema: str | None = option_field(
        type=SCHEMA,
        default=None,
        help="Schema to import into. A file that changes any other schema is refused.",
    )
    replace: bool = option_field(
        type=click.BOOL,
        default=False,
        help="Replace existing objects. The old tables are moved to schemas named SCHEMA__before_ID and kept there.",
    )
    invisible_key: bool = option_field(
        type=click.BOOL, default=False, help="Add an invisible primary key to tables without one."
    )
    parallel: int = option_field(type=click.IntRange(1, 16), default=4, help="Number of connections that load rows.")
    dry_run: bool = option_field(shared.dry_run)
    accept: str | None = option_field(accept_option)
    definer: str | None = option_field(
        type=_ACCOUNT,
        default=None,
        help="Existing account for views and stored programs whose definer is missing or root.",
    )
    time_zone: str | None = option_field(
        type=_TIME_ZONE,
        default=None,
        help="Time zone of the file's TIMESTAMP values, such as +00:00. It is needed if the file does not set one.",
    )


@dataclass(frozen=True)
class ImportOutputs:
    verdict: str = parameter("planned, complete, or incomplete if an object or a member is missing.", is_global=True)
    summary: str = parameter(
        "The result, the file's objects, and each adaptation and skipped statement.", is_global=True
    )
    aside: str = parameter("Schemas that hold the replaced tables, separated by commas.", is_global=True)
    seconds: float = parameter("Seconds until every ONLINE member had applied all rows.", is_global=True)


class SqlImport(Change[ImportOptions, ImportOutputs, None]):
    declaration = RUNBOOK

    def __init__(self, options: ImportOptions) -> None:
        super().__init__(options)
        self.started = time.monotonic()
        self.bucket = Bucket.from_environment()
        accept_unencrypted(options.accept, options.file)
        self.stored = StoredFile(self.bucket, options.file, Keyring.read(os.environ))
        self.request = Request(
            schema=options.schema or "",
            replace=options.replace,
            invisible_key=options.invisible_key,
            parallel=options.parallel,
            workflow=options.workflow,
            definer=options.definer or "",
            time_zone=options.time_zone or "",
        )
        self.verdict = self.summary = self.aside = self.lost = ""
        self.before: Topology | None = None
        self.result: Result | None = None

    @cached_property
    def target(self) -> Target:
        with self._deleting_rejected_upload():
            return find_primary(self.handle)

    def read_topology(self) -> Topology:
        return read_topology(self.handle.with_credentials(self.target.credentials))

    def plan(self) -> Plan[None]:
        with self._deleting_rejected_upload():
            require_unmasked(self.kube, self.resource)
        if not (self.dry_run or approved_plan.exists() or read_declarations(self.kube).may_protect(self.resource)):
            return Plan()  # `apply` makes the same checks, so do not read a large file once more.
        with self._deleting_rejected_upload(), fail_on_sigterm():
            target = find_primary(self.handle)
        with self._deleting_rejected_upload(target), fail_on_sigterm():
            # Existing objects are checked below, because they may be those of an interrupted attempt.
            result = import_file(self.stored, target, replace(self.request, dry_run=True, replace=True))
            with target.session() as connection:
                if self._is_swapped_in(connection, result):
                    return Plan(actions=["finish an import of this file whose tables are already in place"], scope=())
                existing = check_existing(connection, result.found, self.request)
        lines = summary(result)
        if result.needs:
            lines.append("The script has not run yet, so its errors and further adaptations are not known.")
        if self.dry_run:
            lines.append("The file stays in the bucket.")
            offer(resubmit(RUNBOOK.name, self.options, "Import the file, as the dry run has planned."))
        scope = [f"import the file with SHA-256 {self.stored.sha256}", *(f"replace {name}" for name in existing)]
        scope += [f"use or change {name}" for name in (result.needs.names if result.needs else ())]
        may_grow = "the number of rows in the replaced tables" if existing else ""
        return Plan(text="\n  ".join(lines), scope=scope, may_grow=may_grow)

    @contextmanager
    def observe(self) -> Iterator[None]:
        with fail_on_sigterm(), short_history(self.target):
            yield

    def apply(self, found: None) -> None:
        with self._deleting_rejected_upload(self.target):
            self.before = self.read_topology()
            with scratch_on_demand(self.handle, self.bucket, self.workflow) as scratch:
                self.result = import_file(self.stored, self.target, self.request, scratch)
        self.summary = "\n  ".join(summary(self.result))
        self.aside = ",".join(self.result.aside)

    def verify(self, found: None) -> None:
        assert self.before is not None
        self.lost = wait_for_load(self.target, self.read_topology, self.before)

    def after_failure(self, failure: str) -> str:
        return ""  # `apply` has already removed the scratch server and the staged tables.

    def conclude(self, found: None) -> None:
        assert self.result is not None
        if self.stored.is_upload:
            self.bucket.delete(self.stored.key)
        self.verdict = "incomplete"
        if self.lost:
            advice = [check_cluster(self.cluster, "Find out why the member left.")]
            raise Incomplete(f"The file is imported, but {self.lost} left the group meanwhile.", None, advice)
        if missing := "; ".join(self.result.missing[:20]):
            raise Incomplete(f"All rows are imported, but MySQL rejected these objects: {missing}. Create them.")
        self.verdict = "complete"

    def outputs(self, summary: str, found: None) -> ImportOutputs:
        verdict = "planned" if summary else self.verdict
        result = self.verdict and f"The import into {self.cluster} is {self.verdict}. {self.summary}"
        return ImportOutputs(verdict, summary or result, self.aside, round(time.monotonic() - self.started, 3))

    def _is_swapped_in(self, connection: Connection, result: Result) -> bool:
        """Return whether this run or an interrupted one has already swapped in the file's tables."""
        for state in read_restores(connection):
            if not result.is_recorded_as(state):
                continue
            if state.phase == "done" and state.workflow == self.workflow and self.stored.key in state.backup:
                return True
            if state.phase not in ENDED_PHASES and is_swapped(state, read_existing_objects(connection)):
                return True
        return False

    @contextmanager
    def _deleting_rejected_upload(self, target: Target | None = None) -> Iterator[None]:
        """Delete the upload after a permanent error, unless its import into `target` is unfinished."""
        try:
            yield
        except Temporary:
            raise
        except StepError as error:
            if unfinished := target and self._find_unfinished(target):
                *finish, abandon = unfinished.next_steps(self.resource)
                must_abandon = unfinished.record and unfinished.record.phase == IN_PLACE
                error.advice += [abandon] if must_abandon else [*finish, abandon]
            elif self.stored.is_upload:
                self.bucket.delete(self.stored.key)
            raise

    def _find_unfinished(self, target: Target) -> UnfinishedRestore | None:
        with suppress(StepError), target.session() as connection:
            unfinished = read_unfinished(connection, self.resource)
            return next((each for each in unfinished if each.parameters.get("file") == self.stored.key), None)
        return None


@step(RUNBOOK.name, "change")
def import_sql(options: ImportOptions) -> ImportOutputs:
    """Check a SQL file, load it into staging schemas, and swap its tables in. Existing data is never overwritten."""
    return SqlImport(options).run()


def summary(result: Result) -> list[str]:
    """Return the lines of the output `summary`, and log each adaptation and skipped statement."""
    found = result.found
    kinds = Counter(kind for kind, name in found.objects if kind != "table" or ("view", name) not in found.objects)
    objects = ", ".join(counted(count, kind) for kind, count in kinds.items()) or "no objects"
    lines = [f"The file has {objects} in {join_names(sorted(found.schemas)) or 'any schema'}.", *result.notes]
    way = f"script, which runs on a scratch server ({found.script})"
    lines.insert(1, f"It is a {way if found.script else 'plain dump, which is loaded directly'}.")
    if result.needs and result.needs.names:
        lines.insert(2, f"Existing objects that are copied there: {join_names(result.needs.names)}.")
    lines += result.definer_notes
    for title, notes in (("Adapted", found.adaptations), ("Skipped", found.skipped)):
        texts = [f"{title}: {note}" for note in notes.values()]
        for text in texts:
            log("sql-file-adapted", change=text)
        lines += texts[:MAX_NOTES]
        if len(texts) > MAX_NOTES:
            lines.append(f"{title}: {len(texts) - MAX_NOTES} more, which the log lists")
    return lines


@step("import-remove")
def import_remove(options: RunOptions) -> None:
    """Remove this run's scratch cluster and temporary dump."""
    remove_recorded(client.connect(options.namespace), options.workflow)
