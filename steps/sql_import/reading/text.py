"""The quoted strings and comments of a statement."""

import re
from functools import cache

from steps.clients.mysql.tokens import ANSI_QUOTES, NO_BACKSLASH_ESCAPES, Cursor, Token, tokenize
from steps.sql_import.reading.model import BadFile, Session
from steps.sql_import.reading.repetition import one_or_more

CODECS = dict.fromkeys(("utf8mb4", "utf8mb3", "utf8", "ascii", "binary"), "utf-8") | {
    "latin1": "cp1252",
    "latin2": "iso8859-2",
    "cp1250": "cp1250",
    "cp1251": "cp1251",
}
"""The supported client character sets. In others, such as sjis, a character can contain the byte of a backslash."""
LINE_COMMENT = rb"(?:#|--(?=[\x00-\x20\x7f]))[^\n]*+"
_MARIADB_VERSION = rb"1\d{5}|999999"
"""MariaDB's releases from 10.0 on, and the number with which its dumps turn on the client's sandbox mode."""
VERSIONED_COMMENT = rb"/\*!(?!%b)" % _MARIADB_VERSION
"""The start of a comment that MySQL executes from a certain version on."""
BLOCK_COMMENT = rb"(?!%b)/\*.*?\*/" % VERSIONED_COMMENT
"""A comment that is never executed. That includes MariaDB's."""


def quoted_pattern(quoting: int) -> bytes:
    """Return a pattern for a quoted string or name. A doubled quote ends one match and begins the next."""
    escapes = not quoting & NO_BACKSLASH_ESCAPES
    single = rb"'[^'\\]*+(?:\\.[^'\\]*+)*+'" if escapes else rb"'[^']*+'"
    double = rb'"[^"\\]*+(?:\\.[^"\\]*+)*+"' if escapes and not quoting & ANSI_QUOTES else rb'"[^"]*+"'
    return b"|".join([single, double, rb"`[^`]*+`"])


@cache
def _parts(quoting: int) -> re.Pattern[bytes]:
    plain = one_or_more(rb"[^'\"`/*#-]++", quoted_pattern(quoting), rb"-(?!-)")
    comment = LINE_COMMENT + b"|" + BLOCK_COMMENT
    opening = rb"/\*!(?P<version>\d{6}(?=\s)|\d{5})?"  # MySQL reads a sixth digit only if a space follows.
    return re.compile(rb"%b|(?P<comment>%b)|(?P<open>%b)|\*/|." % (plain, comment, opening), re.DOTALL)


def resolved(sql: bytes, quoting: int, server_version: int, keep_comments: bool = False) -> bytes:
    """Return a statement without versioned comments, so that the server runs exactly the text that was checked."""
    pattern, pieces = _parts(quoting), []
    position, inside = 0, False
    while found := pattern.match(sql, position):
        piece, position = found[0], found.end()
        if found["comment"]:
            piece = piece if keep_comments and re.match(rb"--\s|#|/\*(?!!|M!)", piece) else b" "
        elif found["open"] and int(found["version"] or 0) > server_version:
            piece, position = b" ", sql.find(b"*/", position) + 2
            if position < found.end():
                raise BadFile("a comment is not closed. Correct the statement")
        elif found["open"] or (inside and piece == b"*/"):
            piece, inside = b" ", bool(found["open"])
        elif piece == b"*/":
            piece, position = b"* ", position - 1  # The slash can begin a comment.
        elif piece == b"-" and sql[position + 1 : position + 2] in b"/*#-":
            piece = b"- "  # Two minus signs must not become a comment.
        elif piece in (b"'", b'"', b"`"):
            raise BadFile("a quoted string is not closed. Correct the statement")
        pieces.append(piece)
    if inside:
        raise BadFile("a comment is not closed. Correct the statement")
    return b"".join(pieces).strip()


class Text:
    """A statement with its tokens. Edits are collected, and `str` applies them."""

    def __init__(self, sql: str, session: Session, fold_case: bool = False) -> None:
        self.sql, self.session = sql, session
        self.tokens = tokenize(sql, session.quoting)
        self.words = [token.word for token in self.tokens]
        self.cursor = Cursor(self.tokens, session.schema, fold_case)
        self._edits: list[tuple[int, int, str]] = []
        if any("\xa0" in word for word in self.words):
            raise BadFile("the statement contains a no-break space. Replace it with an ordinary space")

    @classmethod
    def decode(cls, sql: bytes, session: Session, fold_case: bool = False) -> Text:
        return cls(sql.decode(CODECS[session.character_set_client], "surrogateescape"), session, fold_case)

    def encode(self) -> bytes:
        return str(self).encode(CODECS[self.session.character_set_client], "surrogateescape")

    def of(self, part: Cursor) -> str:
        return self.sql[part.tokens[0].start : part.tokens[-1].end] if part.tokens else ""

    def replace(self, first: Token, last: Token, new: str = "") -> None:
        self._edits.append((first.start, last.end, new))

    def insert(self, offset: int, new: str) -> None:
        self._edits.append((offset, offset, new))

    def __str__(self) -> str:
        sql = self.sql
        for start, end, new in sorted(self._edits, reverse=True):
            sql = sql[:start] + new + sql[end:]
        return sql
