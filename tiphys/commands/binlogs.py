"""``tiphys binlogs list``, ``show``, ``status`` and ``export``. The first two also read the cluster's own binlogs."""

import json
import shlex
from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

import click

from steps.core.text import counted
from tiphys.binlogs.text import wrap
from tiphys.binlogs.window import DEFAULT_WINDOW, parse_window
from tiphys.clients.user import UserClient
from tiphys.commands.location import location_options
from tiphys.commands.runs import cluster_options, endpoint_option
from tiphys.errors import ToolError
lazy from steps.backups.binlogs.values import parse_gtids
lazy from steps.backups.catalog.listing import read_catalog
lazy from steps.backups.key_policy import accept_unencrypted
lazy from steps.backups.mirror.location import Location
lazy from steps.backups.status.keys import limited_to_keys
lazy from steps.clients.mysql.binlog.files import LIVE_HISTORY
lazy from steps.clients.mysql.name_pattern import suggestion
lazy from steps.core.errors import BadParameters
lazy from tiphys.binlogs.columns import column_name
lazy from tiphys.binlogs.filters import ChangeFilter, parse_kinds
lazy from tiphys.binlogs.listing import list_document, list_lines, restore_lines
lazy from tiphys.binlogs.live import LiveServer
lazy from tiphys.binlogs.matches import Matches
lazy from tiphys.binlogs.outcomes import Hits, Outcomes
lazy from tiphys.binlogs.reading import HOW_TO_ARCHIVE, ArchiveReader, archived_clusters, no_archive, read_extents
lazy from tiphys.binlogs.remedies import Remedy, archive_note, remedies, shell_word, submit_words
lazy from tiphys.binlogs.row_search import RowSearch
lazy from tiphys.binlogs.screening import screen_for
lazy from tiphys.binlogs.shortlist import Shortlist
lazy from tiphys.binlogs.showing import show_document, show_lines
lazy from tiphys.binlogs.sources import open_sources
lazy from tiphys.binlogs.status import as_stored, history_lines, history_values, key_warnings
lazy from tiphys.binlogs.summary import Change, Summary
lazy from tiphys.clients.location import location_of

_json = click.option("--json", "as_json", is_flag=True, help="Print JSON.")
_name = click.option(
    "-c", "--cluster", "name", metavar="NAME", required=True, help="MySQL cluster. It may have been deleted."
)


def _period_options(function: Callable[..., Any]) -> Callable[..., Any]:
    for name, metavar, text in (
        ("--until", "TIME", "End of the period. [default: the end of the binlogs]"),
        ("--since", "TIME", "Start of the period, instead of --around, such as 1h for an hour ago."),
        (
            "--window",
            "DURATION",
            f"Time to include before and after --around, such as 30s, 2h or 1d. [default: {DEFAULT_WINDOW}]",
        ),
        (
            "--around",
            "TIME",
            (
                "Middle of the period, such as 10m (ago), 21:58 (local time) or 2026-12-18T10:00+09:00. [default: the "
                "end of the binlogs]"
            ),
        ),
    ):
        function = click.option(name, metavar=metavar, help=text)(function)
    return function


def _filter_options(function: Callable[..., Any]) -> Callable[..., Any]:
    for names, metavar, text in (
        (
            ("--key", "keys"),
            "VALUE",
            "Only the row of --table with this primary key, such as 4711, or 7,eu for a composite key. COLUMN=VALUE "
            "compares any column.",
        ),
        (
            ("--column", "columns"),
            "NAME",
            "Only updates that changed this column of --table. With NAME=VALUE, only those that set it to this value.",
        ),
        (("--kind", "kinds"), "KIND", "Only insert, update, delete or ddl, or a statement such as drop."),
        (("--table", "tables"), "SCHEMA.TABLE", "Only changes to this table. * is a wildcard."),
    ):
        function = click.option(*names, metavar=metavar, multiple=True, help=f"{text} Repeatable.")(function)
    return function


def _accept_unencrypted(context: click.Context, option: click.Parameter, value: str | None) -> None:

    accept_unencrypted(value, "")


_accept = click.option(
    "--accept",
    type=click.Choice(["unencrypted"]),
    callback=_accept_unencrypted,
    expose_value=False,
    help="Read unencrypted binlogs although the installation has a backup key.",
)
_mysql = click.option(
    "--mysql",
    metavar="HOST:PORT",
    help="Address of the live cluster. It is queried for column names if the backups and the archive lack them.",
)


@click.group()
def binlogs() -> None:
    """Search the binlogs, and check or export their archive."""


@binlogs.command("list")
@_name
@_period_options
@_filter_options
@click.option("--unusual", is_flag=True, help="Show only transactions that are unusual for their table and kind.")
@click.option(
    "--limit", type=click.IntRange(min=1), default=20, show_default=True, help="Maximum number of transactions to show."
)
@click.option("--gtids", "only_gtids", is_flag=True, help="Print only the GTID set of the matches that can be undone.")
@_json
@_mysql
@_accept
@location_options
@endpoint_option
@cluster_options
def list_transactions(
    cluster: UserClient,
    name: str,
    tables: tuple[str, ...],
    limit: int,
    as_json: bool,
    endpoint: str | None,
    kinds: tuple[str, ...] = (),
    keys: tuple[str, ...] = (),
    unusual: bool = False,
    mysql: str | None = None,
    columns: tuple[str, ...] = (),
    only_gtids: bool = False,
    from_bucket: str | None = None,
    from_namespace: str | None = None,
    **period: str | None,
) -> None:
    """List transactions, to find the GTID of a mistake.

    The command reads the archive. If that is missing or behind, it reads the cluster's own binlogs through the
    Kubernetes API.

    The whole period is always searched. If more than --limit transactions match, the command shows the largest and any
    unusual transactions for each table and kind of change, and only counts the rest. With --table, it also prints the
    command that undoes all matches. Exits with 1 if part of the archive is damaged, or if --key or --column cannot be
    compared with some rows.
    """
    if (keys or columns or only_gtids) and not tables:
        option = "--key" if keys else "--column" if columns else "--gtids"
        raise click.UsageError(f"{option} needs a table. Add --table SCHEMA.TABLE.")
    if only_gtids and (as_json or unusual):
        raise click.UsageError("--gtids cannot be combined with --json or --unusual.")
    rows, live = _row_search(tables, kinds, keys, 0, columns), LiveServer(cluster, name, mysql) if mysql else None
    matches = Matches()
    cascading: set[Change] = set()
    location = location_of(cluster, from_bucket, from_namespace)
    with open_sources(cluster, name, endpoint, live, location) as sources:
        window = parse_window(sources.end, now=None, **period)
        shortlist = Shortlist(limit, window.focus, tables, parse_kinds(kinds), unusual)

        def count(summary: Summary, hits: Hits) -> None:
            cascading.update(summary.cascading)
            if shortlist.add(summary, hits):
                matches.add(summary)

        outcomes = Outcomes(count)

        def add(summary: Summary) -> None:
            outcomes.add(summary, _hits(summary, rows) if keys or columns else None)

        screen = screen_for(rows.wanted, shortlist, cascading) if tables or kinds else None
        warnings = sources.search(window, add, rows if keys or columns else None, screen)
        outcomes.finish()
    _require_columns(rows)
    shown, options = shortlist.result()[0], _submit_options(cluster, location)
    warnings += sources.cascades.about_shown(shown)
    warnings += sources.cascades.about_hidden(cascading, ChangeFilter(tables, parse_kinds(kinds)))
    target = [
        f"-c {shell_word(name)}",
        *_given_options(cluster, "kubeconfig", "context", "namespace", "endpoint", "mysql"),
    ]
    target += [f"--{option} {value}" for option, value in location.parameters.items()]
    selection = {"table": tables, "kind": kinds, "key": keys, "column": columns}
    filters = [f"--{option} {shell_word(value)}" for option, values in selection.items() for value in values]
    level = ["level=column"] if columns else []
    # Undoing a set from an incomplete search would silently leave part of the mistake in place.
    gtids = matches.gtids if tables and not (unusual or sources.damage or rows.unchecked) else None
    can_undo = not location.parameters  # undo-transaction reads only the cluster's own archive.
    is_set = can_undo and gtids is not None and len(gtids) > 1
    commands = remedies(shown, name, options, _program(), undo_parameters=level, with_undo=can_undo and not is_set)
    submit = submit_words(_program(), "undo-transaction", options, f"cluster={name}", *level)
    undo_all = matches.commands(submit, [f"{_program()} binlogs list", *target, *filters]) if is_set else []
    if only_gtids:
        _warn(warnings)
        click.echo(str(gtids or ""))
    elif as_json:
        document = {**list_document(shortlist, window), "warnings": warnings, "damage": sources.damage}
        document["gtids"] = str(gtids) if gtids else None
        click.echo(json.dumps(document | _shared_values(rows, commands + undo_all), indent=2))
    else:
        _echo(list_lines(shortlist, window, tables))
        _warn(warnings)
        if any(summary.history != LIVE_HISTORY for summary in shown):
            _echo(restore_lines(shortlist, name, "".join(f"{option} " for option in options), _program()))
        if any(any(summary.changes.values()) for summary in shown):
            words = [f"{_program()} binlogs show {shown[0].gtid if len(shown) == 1 else 'GTID'}", *target]
            commands.insert(0, Remedy("To see the changed rows:", words + filters * bool(keys or columns)))
        _echo_commands(commands, [*(matches.lines(undo_all) if is_set else ()), *archive_note(shown)])
    _fail_on(sources.damage)
    _fail_on_unchecked(rows)


@binlogs.command("show")
@click.argument("gtid")
@_name
@_filter_options
@click.option(
    "--limit", type=click.IntRange(min=1), default=10, show_default=True, help="Maximum number of rows to show."
)
@click.option("--history", metavar="ID", help="Binlog history to read, if the GTID occurs in more than one.")
@_json
@_mysql
@_accept
@location_options
@endpoint_option
@cluster_options
def show_transaction(
    cluster: UserClient,
    gtid: str,
    name: str,
    tables: tuple[str, ...],
    kinds: tuple[str, ...],
    keys: tuple[str, ...],
    limit: int,
    history: str | None,
    as_json: bool,
    mysql: str | None,
    endpoint: str | None,
    columns: tuple[str, ...] = (),
    from_bucket: str | None = None,
    from_namespace: str | None = None,
) -> None:
    """Show the statement and rows of one transaction.

    An asterisk marks each column that an update changed. Column names come from the binary log, from a backup and
    the logged DDL, or from the live table. If they are unknown, the columns are shown as @1, @2 and so on.
    """
    try:
        gtids = parse_gtids("GTID", gtid)
    except BadParameters as error:
        raise click.UsageError(str(error)) from None
    if len(gtids) != 1:
        raise click.UsageError(f"GTID={gtid} contains {len(gtids)} transactions. Specify exactly one.")
    rows, live = _row_search(tables, kinds, keys, limit, columns), LiveServer(cluster, name, mysql) if mysql else None
    location = location_of(cluster, from_bucket, from_namespace)
    with open_sources(cluster, name, endpoint, live, location) as sources:
        summary = sources.transaction(next(iter(gtids)), rows, history)
    _require_columns(rows)
    options, level = _submit_options(cluster, location), ["level=column"] if columns else []
    commands = remedies(
        [summary],
        name,
        options,
        _program(),
        with_fallback=True,
        undo_parameters=level,
        with_undo=not location.parameters,
    )
    warnings = sources.cascades.about_shown([summary])
    if as_json:
        document = {**show_document(summary, rows), "warnings": warnings}
        click.echo(json.dumps(document | _shared_values(rows, commands), indent=2))
    else:
        _echo(show_lines(summary, rows))
        _warn(warnings)
        _echo_commands(commands, archive_note([summary]))
    _fail_on_unchecked(rows)


@binlogs.command("status")
@click.option("-c", "--cluster", "name", metavar="NAME", help="Show only this MySQL cluster.")
@_json
@location_options
@endpoint_option
@click.option("--check-all", is_flag=True, help="Also look for lost objects before the newest backup. This is slower.")
@cluster_options
def show_status(
    cluster: UserClient,
    name: str | None,
    as_json: bool,
    endpoint: str | None,
    from_bucket: str | None = None,
    from_namespace: str | None = None,
    check_all: bool = False,
) -> None:
    """Show the recoverable time ranges, gaps and lag.

    If a cluster is deleted and recreated with the same name, its archive starts a new binlog history. The newest
    history is shown first.
    """
    from tiphys.clients.keyring import read_usable_keys
    from tiphys.clients.location import location_of, open_location

    location = location_of(cluster, from_bucket, from_namespace)
    with open_location(cluster, location, endpoint) as bucket:
        names = [item for item in archived_clusters(bucket, location.namespace) if name in (None, item)]
        if name is not None and not names:
            raise no_archive(bucket, location.namespace, name)
        catalog = read_catalog(bucket, name or "", leftovers=False)
        keys = read_usable_keys(cluster)
        _warn(key_warnings([each for each in catalog.backups if each.cluster in names], location.namespace, keys))
        histories, damage = [], []
        for extents, problems in (read_extents(bucket, location.namespace, item) for item in names):
            damage += problems
            for extent in extents:
                readable, backups = limited_to_keys(extent, catalog.backups, keys)
                stored, intact = as_stored(readable, backups, damage, check_all=check_all)
                histories.append((stored, replace(catalog, backups=intact), extent is extents[0]))
    if as_json:
        values = [history_values(extent, usable, newest=newest) for extent, usable, newest in histories]
        click.echo(json.dumps({"histories": values, "damage": damage}, indent=2))
    elif histories:
        texts = ["\n".join(history_lines(extent, usable, newest=newest)) for extent, usable, newest in histories]
        click.echo("\n\n".join(texts))
    elif not damage:
        _echo(wrap(f"Namespace {location.namespace} has no binlog archive. {HOW_TO_ARCHIVE}"))
    _fail_on(damage)


@binlogs.command("export")
@_name
@_period_options
@click.option(
    "--to", "folder", type=click.Path(file_okay=False, path_type=Path), required=True, help="New or empty folder."
)
@_accept
@location_options
@endpoint_option
@cluster_options
def export_files(
    cluster: UserClient,
    name: str,
    folder: Path,
    endpoint: str | None,
    from_bucket: str | None = None,
    from_namespace: str | None = None,
    **period: str | None,
) -> None:
    """Export the binlogs of a period as files that mysqlbinlog can read.

    Archive files are exported whole, so they may extend beyond the period. The exported files are not encrypted, and
    they contain row values and password hashes. Damaged files are skipped, and the exit code is then 1.
    """
    from tiphys.clients.location import location_of, open_location

    location = location_of(cluster, from_bucket, from_namespace)
    with open_location(cluster, location, endpoint) as bucket:
        reader = ArchiveReader(cluster, bucket, name, namespace=location.namespace)
        window = parse_window(reader.end, now=None, **period)
        warnings = reader.warnings(window)
        pieces = reader.export(window, folder)
    if pieces:
        transactions = counted(sum(len(piece.gtids) for piece in pieces), "transaction")
        click.echo(f"Wrote {transactions} to {counted(len(pieces), 'unencrypted file')}. To see the rows:")
        click.echo(f"  mysqlbinlog -v --base64-output=decode-rows {shlex.quote(str(folder))}/*.binlog")
    else:
        _echo(wrap(f"No transactions from {window}. Try a longer period, such as --window 1h."))
    _warn(warnings)
    _fail_on(reader.damage)


def _row_search(
    tables: Sequence[str], kinds: Sequence[str], keys: Sequence[str], limit: int, columns: Sequence[str] = ()
) -> RowSearch:

    for table in tables:
        if "." not in table.strip("."):
            raise click.UsageError(f"--table={table} is incomplete: use SCHEMA.TABLE, 'SCHEMA.*' or '*.TABLE'")
    # A comma separates names, unless it may be part of a value.
    columns = [part for text in columns for part in ([text] if "=" in text else text.split(","))]
    return RowSearch(ChangeFilter(tables, parse_kinds(kinds)), keys=keys, limit=limit, columns=columns)


def _hits(summary: Summary, rows: RowSearch) -> set[Change]:
    """Return the changes of the latest transaction that have a row which --key or --column selects."""
    if rows.columns or not summary.damaged:
        return rows.hits
    # TRUNCATE and DROP match any `--key`, because they remove all rows without logging row events.
    return rows.hits | {change for change in summary.changes if change.kind in ("truncate", "drop")}


def _require_columns(rows: RowSearch) -> None:

    unknown = [name for name in map(column_name, rows.columns) if name not in rows.found_columns]
    if unknown and rows.found_columns and not rows.unchecked:
        raise click.UsageError(
            f"no updated table has the column {unknown[0]!r}.{suggestion(unknown, rows.found_columns)}"
        )


def _program() -> str:
    home = click.get_current_context().find_root().params.get("home")
    return f"tiphys --home {shlex.quote(str(home))}" if home else "tiphys"


def _given_options(cluster: UserClient, *names: str) -> list[str]:
    params = click.get_current_context().params | {"namespace": cluster.namespace}
    return [f"--{name} {shlex.quote(params[name])}" for name in names if params[name]]


def _submit_options(cluster: UserClient, location: Location) -> list[str]:
    parameters = [f"-p {name}={value}" for name, value in location.parameters.items()]
    return [*_given_options(cluster, "kubeconfig", "context", "namespace"), *parameters]


def _shared_values(rows: RowSearch, commands: Sequence[Remedy]) -> dict[str, Any]:
    unchecked = [{**name._asdict(), "reason": reason} for name, reason in rows.unchecked.items()]
    return {"unchecked": unchecked, "commands": [" ".join(command.words) for command in commands]}


def _echo_commands(commands: Sequence[Remedy], more: Sequence[str] = ()) -> None:
    if lines := [*(line for command in commands for line in command.lines()), *more]:
        _echo(["", *lines] if lines[0] else lines)


def _fail_on_unchecked(rows: RowSearch) -> None:
    if rows.unchecked:
        _warn(f"{name} was not fully searched: {reason}" for name, reason in rows.unchecked.items())
        raise ToolError(f"the result is incomplete for {counted(len(rows.unchecked), 'table')}")


def _echo(lines: Iterable[str]) -> None:
    click.echo("\n".join(lines))


def _warn(warnings: Iterable[str]) -> None:
    for warning in warnings:
        click.echo("\n".join(["", *wrap(warning)]), err=True)


def _fail_on(damage: Sequence[str]) -> None:
    if damage:
        _warn(damage[:10])
        raise ToolError(f"the result is incomplete: {counted(len(damage), 'object')} of the archive cannot be read")
