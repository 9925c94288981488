"""Parsing and line-by-line editing of MySQL option files (my.cnf), and comparison of setting values."""

import re
from collections.abc import Collection, Mapping
from dataclasses import dataclass

_SIZE = re.compile(r"(\d+)([kmgtpe])")
_UNITS = {letter: 1 << 10 * power for power, letter in enumerate("kmgtpe", 1)}
_WORDS = {"on": "1", "true": "1", "yes": "1", "off": "0", "false": "0", "no": "0"}
_COMMENT = re.compile(r"""('[^']*'|"[^"]*")|#.*""")
_COMBINED_MODES = frozenset({"ansi", "traditional"})
"""Combination modes of `sql_mode`. The server reports each one along with the individual modes that it implies."""
_OPTIONS = {"time_zone": "default_time_zone"}
"""Maps a system variable to its option name, if the two differ. An option file must use the option name."""
_VARIABLES = {option: variable for variable, option in _OPTIONS.items()}
PLUGIN_VARIABLES = re.compile(
    r"(group_replication|clone|mysqlx|rpl_semi_sync|authentication|connection_control)_.*|.*\..*"
)
"""Variables of plugins and components. They need the loose_ prefix, because a new server starts without plugins."""
_ROUNDED_TO = {
    8: ("replica_checkpoint_group", "slave_checkpoint_group"),
    128: ("join_buffer_size",),
    1024: (
        "innodb_log_buffer_size",
        "max_allowed_packet",
        "max_heap_table_size",
        "net_buffer_length",
        "query_alloc_block_size",
        "query_prealloc_size",
        "range_alloc_block_size",
        "replica_max_allowed_packet",
        "replica_pending_jobs_size_max",
        "set_operations_buffer_size",
        "slave_max_allowed_packet",
        "slave_pending_jobs_size_max",
        "thread_stack",
        "transaction_alloc_block_size",
        "transaction_prealloc_size",
    ),
    4096: (
        "binlog_cache_size",
        "binlog_stmt_cache_size",
        "key_buffer_size",
        "max_binlog_cache_size",
        "max_binlog_size",
        "max_binlog_stmt_cache_size",
        "max_relay_log_size",
        "read_buffer_size",
        "rpl_read_size",
        "select_into_buffer_size",
    ),
    8192: ("innodb_fsync_threshold",),
    1 << 20: ("innodb_redo_log_capacity",),
}
"""Variables that the server rounds down to a multiple of a block size, keyed by block size (tested on 9.7.4).

Block sizes are in bytes, except for the checkpoint variables, which are counts.
"""


@dataclass(frozen=True)
class Line:
    """One line of an option file.

    Attributes:
        raw: The original text.
        section: Lowercase name of the enclosing section. Empty before the first heading.
        heading: Whether the line is a section heading.
        name: Variable name with underscores. Empty if the line is not a setting.
        value: The value without quotes or comment, or None if the line has only a name.
        loose: Whether the name has the loose_ prefix, which makes the server ignore an unknown option.
    """

    raw: str
    section: str = ""
    heading: bool = False
    name: str = ""
    value: str | None = None
    loose: bool = False

    @property
    def is_for_server(self) -> bool:
        """Whether the line is in a section that mysqld reads."""
        return self.section in ("mysqld", "server")

    @property
    def written(self) -> str:
        """The value, or "ON" if the line has only a name."""
        return "ON" if self.value is None else self.value


def read(text: str, section: str = "") -> list[Line]:
    """Parse an option file. Lines before the first section heading are assigned to `section`."""
    lines = []
    for raw in text.splitlines():
        line = raw.strip()
        if line.startswith("["):
            section = line.split("]")[0].strip("[ ").lower()
            lines.append(Line(raw, section, heading=True))
            continue
        if not line or line[0] in "#;!":
            lines.append(Line(raw, section))
            continue
        name, equals, value = _COMMENT.sub(lambda match: match[1] or "", line).partition("=")
        written = name.strip().replace("-", "_").lower()
        name = written.removeprefix("loose_")
        name = _VARIABLES.get(name, name)
        text_value = without_quotes(value.strip()) if equals else None
        lines.append(Line(raw, section, name=name, value=text_value, loose=name != "" and written.startswith("loose_")))
    return lines


def canonical_text(line: Line) -> str:
    """Return a setting's line with the name spelled as mysqld requires in an option file. The value is unchanged."""
    name, equals, value = line.raw.strip().partition("=")
    if line.name in _OPTIONS and _OPTIONS[line.name] not in name.lower().replace("-", "_"):
        name = ("loose_" if line.loose else "") + _OPTIONS[line.name]
    # Plugin variables need the `loose_` prefix, because a new server starts before its plugins are installed.
    if PLUGIN_VARIABLES.fullmatch(line.name) and not line.loose:
        name = f"loose_{name}"
    return f"{name.lower()}{equals}{value}"


def _quoted(value: str) -> str:
    """Quote a value if an option file would otherwise strip its whitespace or treat part of it as a comment."""
    mark = "'" if '"' in value else '"'
    return f"{mark}{value}{mark}" if "#" in value or value != value.strip() else value


def without_quotes(value: str) -> str:
    return value[1:-1] if len(value) > 1 and value[0] == value[-1] and value[0] in "'\"" else value


def settings_of(text: str) -> dict[str, str]:
    """Return the server settings in an option file by variable name. If a variable is repeated, the last value wins."""
    return {line.name: line.written for line in read(text, "mysqld") if line.name and line.is_for_server}


def loose_settings(text: str) -> set[str]:
    """Return the variables that have the loose_ prefix in an option file."""
    return {line.name for line in read(text, "mysqld") if line.loose and line.is_for_server}


def merge_settings(
    cnf: str, settings: Mapping[str, str], removed: Collection[str] = (), loose: Collection[str] = ()
) -> str:
    """Return an option file with settings replaced in place or appended. All other lines are kept.

    Args:
        cnf: Text of the option file, which may be empty. If a changed setting is repeated, only one line is kept.
        settings: New values by variable name.
        removed: Names of the settings to remove.
        loose: Names to write with the loose_ prefix. Names that already have the prefix keep it.
    """
    loose_names = {*loose, *loose_settings(cnf), *(name for name in settings if PLUGIN_VARIABLES.fullmatch(name))}

    def format_line(name: str) -> str:
        return f"{'loose_' if name in loose_names else ''}{_OPTIONS.get(name, name)}={_quoted(settings[name])}"

    lines, written = list[str](), set[str]()
    end = -1
    for line in read(cnf):
        is_changed = line.is_for_server and (line.name in settings or line.name in removed)
        if not is_changed:
            lines.append(line.raw)
        elif line.name in settings and line.name not in written:
            lines.append(format_line(line.name))
            written.add(line.name)
        if line.section == "mysqld" and line.raw.strip():
            end = len(lines)
    missing = [format_line(name) for name in settings if name not in written]
    if missing and end < 0:
        lines.append("[mysqld]")
        end = len(lines)
    if missing:
        lines[end:end] = missing
    return "\n".join(lines) + "\n"


def is_named_zone(time_zone: str) -> bool:
    """Return whether a time zone needs the time zone tables, which a new server lacks when it reads its option file."""
    return not re.fullmatch(r"SYSTEM|[+-]\d+:\d+", time_zone, re.IGNORECASE)


def same_value(one: str, other: str) -> bool:
    """Return whether two values are equivalent, such as ``ON`` and ``1``, or ``128M`` and ``134217728``."""
    return _normalized(one) == _normalized(other)


def number_of(value: str) -> int:
    """Return a whole number or a size, such as ``128M``, as an integer. Return 0 for any other value."""
    text = _normalized(value)
    return int(text) if text.isdecimal() else 0


def _normalized(value: str) -> str:
    text = re.sub(r"^utf8(?=_|$)", "utf8mb3", value.strip().lower())  # The server reports utf8 as utf8mb3.
    if size := _SIZE.fullmatch(text):
        return str(int(size[1]) * _UNITS[size[2]])
    if re.fullmatch(r"-?\d+(\.\d+)?", text):
        return f"{float(text):.6f}".rstrip("0").rstrip(".")
    return _WORDS.get(text, ",".join(sorted(_words(text))))


def _words(value: str) -> list[str]:
    return [part.strip() for part in value.lower().split(",")]


def has_value(name: str, expected: str, settings: Mapping[str, str]) -> bool:
    """Return whether a variable has the expected value, allowing for the server's rounding and spelling.

    Args:
        expected: The value as written in an option file.
        settings: The server's global variables.
    """
    actual = settings[name]
    if same_value(expected, actual):
        return True
    normalized = _normalized(expected)
    if normalized.isdigit() and actual.isdigit() and rounded(name, int(normalized), settings) == int(actual):
        return True
    if name in ("optimizer_switch", "optimizer_trace"):
        # The server lists every flag, so compare only the flags that the option file sets.
        return set(_words(expected)) <= set(_words(actual))
    if name == "sql_mode" and _COMBINED_MODES & set(_words(expected)):
        return set(_words(expected)) <= set(_words(actual))
    return False


def rounded(name: str, value: int, settings: Mapping[str, str]) -> int:
    """Round an in-range value as the server would, given its global variables in `settings`."""
    # The server rounds the buffer pool size up to a multiple of (chunk size * number of buffer pool instances).
    if name == "innodb_buffer_pool_size":
        unit = int(settings.get("innodb_buffer_pool_chunk_size") or 1)
        unit *= int(settings.get("innodb_buffer_pool_instances") or 1)
        return -(-value // unit) * unit
    for size, names in _ROUNDED_TO.items():
        if name in names:
            return value - value % size
    return value


_SETTING = re.compile(r"""(\s*[\w.-]+\s*=\s*)("[^"]*"|'[^']*'|[^=#'"]*?)\s*(?:,\s*(?=[\w.-]+\s*=)|,?\s*$)""")
_HAS_FLAGS = re.compile(r"\s*(loose[_-])?optimizer[_-](switch|trace|trace[_-]features)\s*=", re.IGNORECASE)


def split_settings(line: str) -> list[str]:
    """Split settings typed on one line, such as ``a=1, b=2 GB``, into the lines of an option file.

    A comma is a separator only if it is followed by ``name=``. Commas inside quotes, comments and lists of
    ``flag=value`` pairs (such as the value of `optimizer_switch`) are never separators.
    """
    settings = []
    while not _HAS_FLAGS.match(line) and (found := _SETTING.match(line)):
        # Shorten units such as "GB" and "GiB" to MySQL's suffixes, which are powers of 1024.
        value = re.sub(r"(?i)^(\d+) *([KMGT])(i?B|i)?$", r"\1\2", found[2])
        if re.fullmatch(r"[\w., -]+", value):
            value = re.sub(r" *, *", ",", value)
        settings.append(found[1] + value)
        line = line[found.end() :]
    if _HAS_FLAGS.match(line):
        line = re.sub(r" *, *", ",", line)
    return [*settings, line] if line else settings
