"""Finds the existing objects that a script may use, by the words in its text.

An object that is missed does not exist on the scratch server, so the script cannot mistake it for an empty one.
"""

import re
from collections import defaultdict
from collections.abc import Iterable

from steps.backups.swap.catalog import read_catalog
from steps.clients.mysql.connection import Connection
from steps.clients.mysql.tokens import Name
from steps.sql_import.reading.model import BadFile, FileContents, Key, RawStatement, key_of
from steps.sql_import.reading.programs import record_definer
from steps.sql_import.reading.text import CODECS, Text
from steps.sql_import.reading.time_zone import TimestampColumns
from steps.sql_import.script.heads import Head, heads
from steps.sql_import.script.objects import list_objects, list_schemas

_WORD = re.compile(r"\w+")
_DYNAMIC = {"prepare", "information_schema"}
"""With these words, a script can use any object of the schemas that it names."""


class Needs:
    """The relation of a script to the objects of the cluster.

    Attributes:
        copied: The definitions of the objects that the script may use.
        unused: The objects that it drops or redefines before any use. They are not copied.
        assumed: The schemas that it uses without creating them first.
    """

    def __init__(self, connection: Connection) -> None:
        self._connection = connection
        self.live, self.live_schemas = list_objects(connection), list_schemas(connection)
        self.copied: dict[Key, str] = {}
        self.unused: set[Key] = set()
        self.assumed: set[str] = set()
        self._names = {key: _words(key[1].sql) for key in self.live}
        self._unseen = _DYNAMIC.union(*self._names.values(), *map(_words, self.live_schemas))
        self._linked: dict[Key, list[Key]] = defaultdict(list)
        references = read_catalog(connection, self.live_schemas).references if self.live else ()
        links = [(("table", Name(*each.child)), ("table", Name(*each.parent))) for each in references]
        for one, other in [*links, *((key, item.owner) for key, item in self.live.items())]:
            self._linked[one].append(other)
            self._linked[other].append(one)

    @property
    def schemas(self) -> set[str]:
        """The existing schemas that the script may use."""
        return {name for name in self.live_schemas if not _words(name) & self._unseen}

    @property
    def names(self) -> list[str]:
        return sorted(str(self.live[key].name) for key in self.copied)

    def use(self, text: str) -> None:
        """Add the objects that a text names, and those that they reach through definitions and foreign keys."""
        while seen := self._unseen.intersection(word[0].lower() for word in _WORD.finditer(text)):
            self._unseen -= seen
            whole = self.schemas if _DYNAMIC - self._unseen else set()
            todo = [key for key, words in self._names.items() if key[1].schema in whole or not words & self._unseen]
            text = ""
            for key in todo:
                if key in self.live and key not in self.copied and self.live[key].owner not in self.unused:
                    self.copied[key] = self.live[key].read(self._connection)
                    text += f" {key[1].schema} {self.copied[key].partition('DEFINER=')[2]}"
                    todo += self._linked[key]


class _Timestamps(TimestampColumns):
    """The TIMESTAMP columns of the tables that a script defines, and of the existing tables into which it inserts."""

    def __init__(self, needs: Needs) -> None:
        super().__init__()
        self._needs = needs
        self._known: set[Name] = set()

    def follow(self, head: Head) -> None:
        if head.kind != "table" or not head.names:
            return
        table = head.names[0]
        session = head.text.session
        if table not in self._known and (existing := self._needs.copied.get(key_of("table", table))):
            self.add(table, Text(existing, session))
        self._known.add(table)
        try:
            if head.verb in ("CREATE", "ALTER"):
                self.define(table, head.text)
            self.check_rows(table, head.raw.sql, session)
        except BadFile as error:
            raise BadFile(error.reason, head.raw.line) from error


def scan(connection: Connection, statements: Iterable[RawStatement], found: FileContents) -> Needs:
    """Read a script without running it. The objects that it creates or drops in any case are added to `found`."""
    needs, parents = Needs(connection), []
    needs.assumed.update(filter(None, [found.options.default_schema]))
    needs.use(found.options.default_schema)
    timestamps = _Timestamps(needs)
    for head in heads(statements, found):
        raw, text, verb, kind, names, conditional = head
        found.statements += 1
        overwrites = bool(names) and (verb, conditional) in (("CREATE", False), ("DROP", True))
        for name in names:
            key = key_of(kind, name)
            if name.schema not in ("", *found.schemas) and verb == ("USE" if kind == "schema" else "CREATE"):
                needs.assumed.add(name.schema)
            if verb == "CREATE" and name.schema:
                found.schemas[name.schema] = kind == "schema" or found.schemas.get(name.schema, False)
                record_definer(text, kind, name, found)
            if (verb, kind) == ("DROP", "schema"):
                needs.unused |= {other for other in needs.live if other[1].schema == name.schema} - needs.copied.keys()
            elif overwrites and key in needs.live and (verb == "CREATE" or needs.live[key].kind == kind):
                found.objects.setdefault((kind, name), raw.line)
                needs.unused |= {key} - needs.copied.keys()
            elif verb == "CREATE" and kind != "schema" and (key not in needs.live or key in needs.unused):
                found.objects.setdefault((kind, name), raw.line)
        if overwrites and kind == "table" and not {"SELECT", "LIKE", "TABLE", "UNION", ";"} & set(text.words[2:]):
            parents += [names[0].schema, *re.findall(r"(?i)\bREFERENCES\b[^(,]*", text.sql)]
        elif raw.literal_rows or not needs.live:
            needs.use(text.sql if needs.live_schemas else "")
        else:
            needs.use(raw.sql.decode(CODECS[text.session.character_set_client], "replace"))
        timestamps.follow(head)
    needs.use(" ".join(parents))
    return needs


def _words(text: str) -> set[str]:
    return {word.lower() for word in _WORD.findall(text)}
