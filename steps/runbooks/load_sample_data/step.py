"""The `load-sample-data` step, which fills a cluster with reproducible sample rows."""

import time
from dataclasses import dataclass

import click

from steps.clients.mysql.connection import SERVER_PORT, Credentials, query, session
from steps.cluster.model.operator import names
from steps.cluster.state.cluster_set import require_writable
from steps.cluster.state.replication_wait import wait_until_applied
from steps.cluster.state.topology import Topology, read_topology
from steps.core.declare import TargetOptions, option_field, parameter, step
from steps.core.errors import BadParameters, StepError, Temporary
from steps.core.log import log, progress
from steps.core.parameters import Text
from steps.orchestration.frame.change import Change
from steps.orchestration.frame.plan import Plan
from steps.runbooks.load_sample_data.data import MIN_ROWS, plan_blocks
from steps.runbooks.load_sample_data.load import (
    DataSet,
    choose_action,
    count_rows,
    create_schema,
    inspect_schema,
    load,
    move_aside,
    tables_to_keep,
)
from steps.runbooks.load_sample_data.runbook import RUNBOOK

SCHEMA_NAME = Text("a schema's name", "A-Za-z0-9_", 64, first="A-Za-z", form="names")
SYSTEM_SCHEMAS = (*names.SYSTEM_SCHEMAS, "tiphys")


@dataclass(frozen=True, kw_only=True)
class SampleDataOptions(TargetOptions):
    rows: int = option_field(
        type=click.IntRange(MIN_ROWS, 200_000_000),
        default=100_000,
        help="Number of rows, in all six tables together. 3.7 million rows are about 160 MB.",
    )
    schema: str = option_field(type=SCHEMA_NAME, default="employees", help="Schema to create and fill.")
    seed: int = option_field(
        type=click.IntRange(0, 2**31 - 1),
        default=1,
        help="Seed of the random data. The same seed and number of rows give the same data.",
    )
    parallel: int = option_field(type=click.IntRange(1, 16), default=3, help="Number of connections that write rows.")
    replace: bool = option_field(
        type=click.BOOL,
        default=False,
        help="Recreate the schema. Tables that load-sample-data did not create are moved to a schema named "
        "SCHEMA__before_ID; without this option, the run is refused if there are any. A sample schema with a different "
        "seed or number of rows is always recreated.",
    )


@dataclass(frozen=True)
class LoadSampleDataOutputs:
    rows: int = parameter("Number of rows in the schema's tables.", is_global=True)
    rows_per_second: int = parameter("Rows written per second.", is_global=True)
    seconds: float = parameter("Seconds until the last commit.", is_global=True)
    seconds_applied: float = parameter("Seconds until every ONLINE member had applied all rows.", is_global=True)
    change: str = parameter(
        "The action taken: made (the data was loaded), resumed (an interrupted load was completed) or nothing.",
        is_global=True,
    )
    aside: str = parameter("Schema that holds the tables that were moved aside, if any.", is_global=True, default="")
    summary: str = parameter("The result, or the plan that waits for approval.", is_global=True, default="")


@dataclass(frozen=True, kw_only=True)
class _Found:
    """The facts that the plan has read."""

    wanted: DataSet
    topology: Topology


class SampleLoad(Change[SampleDataOptions, LoadSampleDataOutputs, _Found]):
    declaration = RUNBOOK
    loaded: LoadSampleDataOutputs | None = None

    def plan(self) -> Plan[_Found]:
        schema, replace = self.options.schema, self.options.replace
        wanted = DataSet(self.options.rows, self.options.seed)
        topology = read_topology(self.handle)
        if (primary := topology.primary) is None:
            raise Temporary(f"{self.cluster} has no primary to write to: {topology.summary()}. Run check-cluster.")
        require_writable(topology, self.credentials)
        with session(
            primary.address, SERVER_PORT, self.credentials, what="the primary", read_timeout=300
        ) as connection:
            existing = inspect_schema(connection, schema)
            action = choose_action(existing, schema, wanted, replace)
            kept = tables_to_keep(connection, schema, existing, replace) if action == "make" else frozenset()
        actions = [f"move {schema}.{table} to {schema}__before_ID" for table in sorted(kept)]
        # The requested data set is not listed as a loss, because a retry finds the part that it has loaded itself.
        if existing.asked not in (None, wanted) and existing.tables - kept:
            actions.append(f"drop the other sample data in {schema}")
        if action != "nothing":
            actions.append(f"load the sample data into {schema}")
        may_grow = "the number of rows in the moved tables" if kept else ""
        return Plan(found=_Found(wanted=wanted, topology=topology), actions=actions, may_grow=may_grow)

    def apply(self, found: _Found) -> None:
        options = self.options
        self.loaded = fill(
            found.topology,
            self.credentials,
            options.schema,
            found.wanted,
            parallel=options.parallel,
            replace=options.replace,
        )

    def verify(self, found: _Found) -> None:
        """Do nothing, because `fill` counts the rows and waits until every member has applied them."""

    def outputs(self, summary: str, found: _Found | None) -> LoadSampleDataOutputs:
        return self.loaded or LoadSampleDataOutputs(
            rows=0, rows_per_second=0, seconds=0, seconds_applied=0, change="", summary=summary
        )


@step(RUNBOOK.name, "change")
def load_sample_data(options: SampleDataOptions) -> LoadSampleDataOutputs:
    """Fill a cluster with sample departments, employees, titles and salaries.

    Rows are written directly to the primary over several connections. The same seed and number of rows always produce
    the same data, regardless of the number of connections. An interrupted load resumes where it stopped.
    """
    if options.schema.lower() in SYSTEM_SCHEMAS:
        raise BadParameters(f"schema: {options.schema} is a system schema. Choose another name.")
    return SampleLoad(options).run()


def fill(
    topology: Topology, credentials: Credentials, schema: str, wanted: DataSet, *, parallel: int, replace: bool
) -> LoadSampleDataOutputs:
    """Load a data set into `schema` on the primary of `topology`.

    Raises:
        Refused: The schema has objects that load-sample-data did not create.
        StepError: The final row count differs from the requested one.
    """
    assert topology.primary is not None
    host = topology.primary.address
    started = time.monotonic()
    with session(host, SERVER_PORT, credentials, what="the primary", read_timeout=300) as connection:
        found = inspect_schema(connection, schema)
        action = choose_action(found, schema, wanted, replace)
        log("schema-inspected", schema=schema, exists=found.exists, blocks_there=len(found.done), decision=action)
        aside = ""
        if action == "make":
            aside = move_aside(connection, schema, found, replace)
            create_schema(connection, schema, wanted)
        done = found.done if action != "make" else frozenset[int]()
        todo = [block for block in plan_blocks(wanted.rows) if block.number not in done]
        if todo:
            with progress(f"sample rows in {schema}", sum(block.rows for block in todo), "rows") as bar:
                load(host, credentials, schema, wanted, todo, parallel=parallel, progress=bar)
        seconds = time.monotonic() - started
        written = sum(block.rows for block in todo)
        gtids = str(query(connection, "SELECT @@global.gtid_executed")[0][0])
        count = count_rows(connection, schema)
    if count != wanted.rows:
        raise StepError(
            f"Schema {schema} has {count} rows instead of the requested {wanted.rows}, so another client has changed "
            "it. Set replace=true to recreate the schema."
        )
    wait_until_applied(topology, credentials, gtids)
    effect = "already had" if action == "nothing" else "now has"
    summary = f"The schema {schema} of {topology.cluster} {effect} {count:,} rows of sample data."
    if aside:
        summary += f" Its earlier tables are in {aside}."
    return LoadSampleDataOutputs(
        rows=count,
        rows_per_second=round(written / max(seconds, 0.001)),
        seconds=round(seconds, 3),
        seconds_applied=round(time.monotonic() - started, 3),
        change={"nothing": "nothing", "resume": "resumed", "make": "made"}[action],
        aside=aside,
        summary=summary,
    )
