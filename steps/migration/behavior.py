"""Finds the differences between the source and the cluster that change what an application's statements return."""

import re
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import UTC, datetime
from functools import cached_property

from steps.backups.dump_format.ddl_reader import blank_quoted
from steps.backups.dump_format.source_settings import RESULTS
from steps.backups.scratch.likeness import SESSION_DEFAULTS
from steps.clients.mysql.connection import Connection, literal, query, quoted
from steps.cluster.state.function_calls import Call, missing_calls, read_programs, read_routines
from steps.cluster.state.operator.accounts import sql_command
from steps.cluster.state.waiting import ClusterSnapshot
from steps.core.advice import manual
from steps.core.blocker import Blocker
from steps.core.submission import submit
from steps.core.text import join_names, sentence
from steps.migration.blockers import FUNCTIONS, SERVER_VARIABLES, TIME_ZONE, cured_on_members, cured_on_source
from steps.migration.provider import setting_obstacle
from steps.migration.source import Schemas

_STOPWORDS = "innodb_ft_server_stopword_table"
_COMPARED = (
    "character_set_server",  # It comes first, because setting it also resets the collation.
    *(name for name in SESSION_DEFAULTS if name != "time_zone"),
    "transaction_isolation",
    "autocommit",
    "activate_all_roles_on_login",
    _STOPWORDS,
)
_NOT_FOR_SET_CONFIG = ("mandatory_roles", "default_collation_for_utf8mb4", "ft_boolean_syntax")
_CLASSIC_HASHES = (Call("", "md5"), Call("", "sha"), Call("", "sha1"))
_INSTALL_HASHES = (
    "SET @was = @@super_read_only; SET GLOBAL super_read_only = OFF; "
    "INSTALL COMPONENT 'file://component_classic_hashing'; SET GLOBAL super_read_only = @was"
)
_SYSTEM = "SYSTEM"
_EVENTS = "SELECT event_schema, event_name, definer FROM information_schema.events WHERE time_zone = 'SYSTEM'"
_SCHEDULE = re.compile(r" ON SCHEDULE .*?(?= ON COMPLETION )")
_FULL_TEXT = "SELECT DISTINCT table_schema, table_name FROM information_schema.statistics WHERE index_type = 'FULLTEXT'"


@dataclass(frozen=True)
class Behavior:
    """Compares a source with one member of the cluster. It only reads."""

    source: Connection
    target: Connection
    schemas: Schemas
    cluster: ClusterSnapshot

    @cached_property
    def _theirs(self) -> dict[str, str]:
        return dict(query(self.source, "SHOW GLOBAL VARIABLES"))

    @cached_property
    def _ours(self) -> dict[str, str]:
        return dict(query(self.target, "SHOW GLOBAL VARIABLES"))

    def functions(self) -> Iterator[Blocker]:
        """Yield the calls in the moved programs that work on the source, but would fail on the cluster."""
        programs = [each for each in read_programs(self.source) if self.schemas.schema(each.schema)]
        moved_schemas = {name.lower() for name in self.schemas.on(self.source)}
        moved = [each for each in read_routines(self.source) if each.schema in moved_schemas]
        missing = missing_calls(self.target, programs, moved)
        already_broken = missing_calls(self.source, programs) if missing else {}
        hashes = []
        for call, callers in missing.items():
            if call in already_broken:
                continue
            seen = f"the cluster lacks {call}, which is called by {join_names(sorted(callers))}"
            if call in _CLASSIC_HASHES:
                hashes.append(seen)
            elif call.schema:
                cure = "on the source, put it into a schema that is moved, and change the callers"
                yield Blocker.of(seen, cure, name=FUNCTIONS)
            else:
                yield Blocker.of(seen, "install it on each member, or change the callers", name=FUNCTIONS)
        if hashes:
            cure = "install the component classic_hashing"
            yield cured_on_members("; ".join(hashes), self.cluster, _INSTALL_HASHES, cure=cure, name=FUNCTIONS)

    def system_time_zone(self) -> Iterator[Blocker]:
        """Yield the uses of the zone SYSTEM, if the operating systems are in different zones.

        No setting of the cluster cures them, because events and replicated statements carry the name SYSTEM.
        """
        offsets = _offsets(self.source, _SYSTEM)
        if offsets == _offsets(self.target, _SYSTEM):
            return
        is_default = self._theirs["time_zone"] == _SYSTEM
        events = [row for row in query(self.source, _EVENTS) if self.schemas.schema(row[0])]
        names = join_names([f"{schema}.{name}" for schema, name, _ in events])
        zones = f"{self._theirs['system_time_zone']} on the source and {self._ours['system_time_zone']} on the cluster"
        by_default = f"new sessions use the system's time zone, which is {zones}"
        by_events = f"these events use the system's time zone, which is {zones}: {names}"
        zone = _fixed_zone(offsets) if is_default else self._theirs["time_zone"]
        if is_default and not zone:
            cure = "load the time zone tables on the source, and set its time_zone to the name of that zone"
            yield Blocker.of(by_default, cure, name=TIME_ZONE)
            return
        if is_default:
            seen = f"{by_default}, so reconnect them after the change"
            yield setting_obstacle(self._theirs, seen, "time_zone", zone, TIME_ZONE)
        if events:
            statements = [f"SET time_zone = {literal(_fixed_zone(offsets) or zone)}"]
            statements += [self._rescheduled(*event) for event in events]
            yield cured_on_source(by_events, *statements, name=TIME_ZONE)

    def _rescheduled(self, schema: str, name: str, definer: str) -> str:
        """Return a statement that repeats an event's schedule, and so gives it the time zone of the session."""
        event = f"{quoted(schema)}.{quoted(name)}"
        created = query(self.source, f"SHOW CREATE EVENT {event}")[0][3]
        schedule = _SCHEDULE.search(blank_quoted(created))
        assert schedule is not None
        account = "@".join(map(quoted, definer.rsplit("@", 1)))
        return f"ALTER DEFINER = {account} EVENT {event}{created[schedule.start() : schedule.end()]}"

    def settings(self, *, is_copied: bool) -> Iterator[Blocker]:
        """Yield the settings that differ. Before the copy, that omits those which the load takes over by itself."""
        names = (*_COMPARED, *RESULTS) if is_copied else _COMPARED
        wanted = {name: self._theirs[name] for name in names if self._differs(name)}
        persisted = {name: self._theirs[name] for name in _NOT_FOR_SET_CONFIG if self._differs(name)}
        if zone := self._wanted_time_zone():
            # A new server would not start with a named zone in its option file, because it has no zones yet.
            is_named = zone != _SYSTEM and zone[0] not in "+-"
            (persisted if is_named else wanted)["time_zone"] = zone
        if wanted:
            yield self._set_config(wanted)
        for name, value in persisted.items():
            seen = f"only the source has {name}={value}"
            statement = f"SET PERSIST {name} = {literal(value)}"
            yield cured_on_members(seen, self.cluster, statement, cure="persist that value", name=SERVER_VARIABLES)

    def _differs(self, name: str) -> bool:
        theirs, ours = (each.get(name, "").replace("utf8mb3", "utf8") for each in (self._theirs, self._ours))
        return theirs != ours

    def _wanted_time_zone(self) -> str:
        """Return the value with which the cluster's clock shows the source's time, or "" if it already does."""
        zone = self._theirs["time_zone"]
        offsets = _offsets(self.source, zone)
        if offsets == _offsets(self.target, self._ours["time_zone"]):
            return ""
        if zone != _SYSTEM or offsets == _offsets(self.target, _SYSTEM):
            return zone
        return _fixed_zone(offsets)

    def _set_config(self, wanted: dict[str, str]) -> Blocker:
        settings = [f"{name}={value}" for name, value in wanted.items()]
        seen = f"only the source has {join_names(settings, 50)}"
        cluster = self.cluster.cluster
        advice = [submit("set-config", sentence(seen), cluster=cluster.name, settings="; ".join(settings))]
        tables = [row for row in query(self.source, _FULL_TEXT) if self.schemas.schema(row[0])]
        primary = self.cluster.topology.primary
        if _STOPWORDS in wanted and tables and primary:
            sql = "; ".join(f"ALTER TABLE {quoted(schema)}.{quoted(name)} FORCE" for schema, name in tables)
            action = f"Then rebuild the full-text indexes:\n{sql_command(cluster.namespace, primary.pod, sql)}"
            advice.append(manual(action, "An index keeps the stopwords with which it was built."))
        return Blocker.of(
            seen, "when the copy exists, align the cluster with set-config", *advice, name=SERVER_VARIABLES
        )


def _offsets(connection: Connection, zone: str) -> list[int]:
    """Return a zone's offset from UTC in minutes, on the first day of each month of this year."""
    days = (f"'{datetime.now(UTC).year}-{month:02d}-01'" for month in range(1, 13))
    columns = (f"TIMESTAMPDIFF(MINUTE, {day}, CONVERT_TZ({day}, '+00:00', {literal(zone)}))" for day in days)
    return list(query(connection, f"SELECT {', '.join(columns)}")[0])


def _fixed_zone(offsets: list[int]) -> str:
    """Return a zone such as +09:00, or an empty string if the offset changes during the year."""
    if len(set(offsets)) > 1:
        return ""
    hours, minutes = divmod(abs(offsets[0]), 60)
    sign = "-" if offsets[0] < 0 else "+"
    return f"{sign}{hours:02d}:{minutes:02d}"
