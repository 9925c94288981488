"""The first pass over a SQL file, which finds what it creates and whether it can be imported."""

from collections.abc import Iterable

from steps.sql_import.reading.interpreter import Interpreter
from steps.sql_import.reading.model import BadFile, FileContents, Key, NotPlain, Options, RawStatement

MAX_REFUSALS = 10
"""The pass ends after this many refusals, because later ones are often caused by earlier ones.

A cause that repeats is reported only for its first line.
"""


def survey(
    statements: Iterable[RawStatement],
    default_schema: str = "",
    invisible_key: bool = False,
    accounts: Iterable[tuple[str, str]] | None = None,
    definer: tuple[str, str] | None = None,
    server_version: int = Options.server_version,
    fold_case: bool = False,
    sql_mode: str = Options.sql_mode,
    existing: frozenset[Key] = frozenset(),
    root_user: str = Options.root_user,
    time_zone: str = "",
) -> FileContents:
    """Check every statement. Faults of the file are returned in `refusals`. `Options` describes the arguments."""
    known = None if accounts is None else frozenset(accounts)
    options = Options(
        default_schema,
        invisible_key,
        known,
        definer,
        server_version,
        fold_case,
        sql_mode,
        existing,
        root_user,
        time_zone,
    )
    result = FileContents(options)
    interpreter = Interpreter(result)
    causes: list[str] = []
    try:
        for statement in statements:
            try:
                interpreter.read(statement)
            except NotPlain:
                raise
            except BadFile as error:
                if error.cause not in causes:
                    result.refusals.append(error.reason)
                causes.append(error.cause)
            if len(causes) >= MAX_REFUSALS:
                return result
        interpreter.finish()
    except NotPlain as error:
        return FileContents(options, refusals=result.refusals, script=error.reason)
    except BadFile as error:
        result.refusals.append(error.reason)
    if not result.refusals and not result.schemas:
        result.refusals.append("the file creates nothing. Import a dump that has CREATE statements")
    del result.refusals[MAX_REFUSALS:]
    return result
