"""The `import-sql` step, which loads a SQL file from S3 into all members of a cluster."""

from __future__ import annotations

import os
import shlex
import time
from collections import Counter
from dataclasses import dataclass

import click

from steps.backups.encryption import Keyring
from steps.backups.loading.primary import find_primary
from steps.clients.mysql.connection import query
from steps.clients.mysql.name_pattern import NameList
from steps.clients.s3.bucket import Bucket
from steps.cluster import client, options
from steps.cluster.replication_wait import wait_until_applied
from steps.cluster.topology import read_topology
from steps.core.declare import option, parameter, step, target_options
from steps.core.errors import Incomplete, StepError, Temporary
from steps.core.log import log
from steps.core.parameters import Text
from steps.core.report.text import counted, join_names
from steps.core.termination import fail_on_sigterm
from steps.runbooks.import_sql.load import Request, Result, import_file
from steps.runbooks.import_sql.stored_file import StoredFile

KEY = Text("a key in the bucket", "A-Za-z0-9_./+=@:, ()-", 900, first="A-Za-z0-9_", example="imports/shop.sql.gz")
SCHEMA = NameList("a schema name", "A-Za-z0-9_$-", 64, form="names")
MAX_NOTES = 100
"""Maximum number of adaptations or skipped statements in the summary. The log has all of them."""


@dataclass(frozen=True)
class ImportOutputs:
    verdict: str = parameter("planned, complete, or incomplete if the server rejected some objects.", is_global=True)
    summary: str = parameter("The file's objects, and each adaptation and skipped statement.", is_global=True)
    aside: str = parameter("Schemas that hold the replaced tables, separated by commas.", is_global=True)
    seconds: float = parameter("Seconds until every ONLINE member had applied all rows.", is_global=True)


@step("import-sql")
@target_options
@options.workflow
@option("--file", required=True, type=KEY, help="Key of the SQL file in the bucket, without s3-prefix.")
@option(
    "--schema",
    type=SCHEMA,
    default=None,
    help="Schema to import into. A file that changes any other schema is refused.",
)
@option(
    "--replace",
    type=click.BOOL,
    default=False,
    help="Replace existing objects. The old tables are moved to schemas named SCHEMA__before_ID and kept there.",
)
@option("--invisible-key", type=click.BOOL, default=False, help="Add an invisible primary key to tables without one.")
@option("--parallel", type=click.IntRange(1, 16), default=4, help="Number of connections that load rows.")
@options.dry_run
def import_sql(
    namespace: str,
    cluster: str,
    workflow: str,
    file: str,
    schema: str | None,
    replace: bool,
    invisible_key: bool,
    parallel: int,
    dry_run: bool,
) -> ImportOutputs:
    """Check a SQL file, load it into staging schemas, and swap its tables in. Existing data is never overwritten."""
    started = time.monotonic()
    kube = client.connect(namespace)
    bucket = Bucket.from_environment()
    stored = StoredFile(bucket, file, Keyring.read(os.environ))
    request = Request(schema or "", replace, invisible_key, parallel, dry_run, workflow)
    try:
        target = find_primary(kube, cluster)
        with fail_on_sigterm():
            result = import_file(stored, target, request)
    except StepError as error:
        if stored.is_upload and not isinstance(error, Temporary):
            bucket.delete(file)
        raise
    lines = summary(result)
    if dry_run:
        values = {"cluster": cluster, "file": file, "schema": schema}
        values |= {"replace": "true" if replace else "", "invisible-key": "true" if invisible_key else ""}
        words = [word for name, value in values.items() if value for word in ("-p", f"{name}={value}")]
        command = shlex.join(["tiphys", "submit", "import-sql", "-n", namespace, *words, "--wait"])
        lines.append(f"Nothing was changed, and the file stays in the bucket. To import it, run: {command}")
    else:
        with target.session() as connection:
            gtids = str(query(connection, "SELECT @@global.gtid_executed")[0][0])
        wait_until_applied(read_topology(kube, cluster, credentials=target.credentials), target.credentials, gtids)
        if stored.is_upload:
            bucket.delete(file)
    verdict = "planned" if dry_run else "incomplete" if result.missing else "complete"
    seconds = round(time.monotonic() - started, 3)
    outputs = ImportOutputs(verdict, "\n  ".join(lines), ",".join(result.aside), seconds)
    if result.missing:
        missing = "; ".join(result.missing[:20])
        raise Incomplete(f"All rows are imported, but MySQL rejected these objects: {missing}. Create them.", outputs)
    return outputs


def summary(result: Result) -> list[str]:
    """Return the lines of the output `summary`, and log each adaptation and skipped statement."""
    found = result.found
    kinds = Counter(kind for kind, name in found.objects if kind != "table" or ("view", name) not in found.objects)
    objects = ", ".join(counted(count, kind) for kind, count in kinds.items()) or "no objects"
    lines = [f"The file has {objects} in {join_names(sorted(found.schemas))}.", *result.notes]
    for title, notes in (("Adapted", found.adaptations), ("Skipped", found.skipped)):
        texts = [f"{title}: {note}" for note in notes.values()]
        for text in texts:
            log("sql-file-adapted", change=text)
        lines += texts[:MAX_NOTES]
        if len(texts) > MAX_NOTES:
            lines.append(f"{title}: {len(texts) - MAX_NOTES} more, which the log lists")
    return lines
