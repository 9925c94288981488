"""Functions and constants of earlier releases that the current code does not use."""

from steps.cluster.model.operator.names import SYSTEM_SCHEMAS

CODE_SQL = (
    f"SELECT CONCAT('view ', table_schema, '.', table_name), view_definition FROM information_schema.views"
    f" WHERE table_schema NOT IN {SYSTEM_SCHEMAS}"
    f" UNION ALL SELECT CONCAT(LOWER(routine_type), ' ', routine_schema, '.', routine_name), routine_definition"
    f" FROM information_schema.routines WHERE routine_schema NOT IN {SYSTEM_SCHEMAS}"
    f" UNION ALL SELECT CONCAT('trigger ', trigger_schema, '.', trigger_name), action_statement"
    f" FROM information_schema.triggers WHERE trigger_schema NOT IN {SYSTEM_SCHEMAS}"
    f" UNION ALL SELECT CONCAT('event ', event_schema, '.', event_name), event_definition"
    f" FROM information_schema.events WHERE event_schema NOT IN {SYSTEM_SCHEMAS}"
    f" UNION ALL SELECT CONCAT('column ', table_schema, '.', table_name, '.', column_name),"
    f" CONCAT(COALESCE(generation_expression, ''), ' ', COALESCE(column_default, '')) FROM information_schema.columns"
    f" WHERE table_schema NOT IN {SYSTEM_SCHEMAS}"
    f" AND (generation_expression <> '' OR extra LIKE '%DEFAULT_GENERATED%')"
    f" UNION ALL SELECT CONCAT('check ', constraint_schema, '.', constraint_name), check_clause"
    f" FROM information_schema.check_constraints WHERE constraint_schema NOT IN {SYSTEM_SCHEMAS}"
)
LARGEST_PART = 5 * 1024**3
LOOK_SECONDS = 1.0
SCOPE_SQL = "SELECT variable_scope FROM performance_schema.variables_metadata WHERE variable_name = %s"


def index_of(length: int) -> bytes:
    """Return the content of a dump chunk's `.idx` file, given the chunk's uncompressed length."""
    return length.to_bytes(8, "big")


def part_size(first: int, number: int) -> int:
    """Return the size of upload part `number` (zero-based). Sizes start at `first` and double every 900 parts."""
    return min(first << (number // 900), LARGEST_PART)


def count(number: int, noun: str) -> str:
    """Like `counted_or_no`, but without thousands separators."""
    return f"{number or 'no'} {noun}{'' if number in (0, 1) else 's'}"
