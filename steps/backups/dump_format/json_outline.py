"""The outline of a JSON document, which has the types of all its values and which the server computes in linear time.

An outline has three parts, separated by spaces: the root, the members of all objects, and the elements of all arrays.
The last two list the containers in the order in which they open in the text. A scalar appears as its code, null as
``-``, and a container as its opening bracket and its length. ``{"a": [1, null], "b": 2}`` has ``{2 [2. .-``.
"""

import re
from collections.abc import Iterator, Mapping
from itertools import islice

_ENTRY = re.compile(rb"[{\[]\d+|.")


def outline_sql(document: str, codes: Mapping[str, str]) -> str:
    """Return the SQL for an outline. `codes` is keyed by the result of JSON_TYPE. Other scalars get a period."""
    cases = " ".join(f"WHEN '{kind}' THEN '{code}'" for kind, code in codes.items())

    def entry(value: str) -> str:
        return (
            f"CASE IFNULL(JSON_TYPE({value}), 'NULL') WHEN 'NULL' THEN '-' {cases}"
            f" WHEN 'OBJECT' THEN CONCAT('{{', JSON_LENGTH({value}))"
            f" WHEN 'ARRAY' THEN CONCAT('[', JSON_LENGTH({value})) ELSE '.' END"
        )

    columns = []
    parts = []
    for name, path in (("tiphys_member", "$**.*"), ("tiphys_element", "$**[*]")):
        columns.append(f"NESTED PATH '{path}' COLUMNS ({name}_number FOR ORDINALITY, {name} JSON PATH '$')")
        # The number distinguishes a JSON null from a row of the other path.
        parts.append(f"GROUP_CONCAT(IF({name}_number IS NULL, '', {entry(name)}) SEPARATOR '')")
    values = f"JSON_TABLE({document}, '$' COLUMNS ({', '.join(columns)})) tiphys_values"
    return f"CONCAT({entry(document)}, ' ', (SELECT CONCAT_WS(' ', {', '.join(parts)}) FROM {values}))"


def codes_in_text_order(outline: bytes) -> bytes:
    """Return the codes of the scalars other than null, up to the last typed one."""
    if not re.search(rb"[A-Z]", outline):
        return b""
    root, members, elements = map(_entries, outline.split(b" "))
    children = {b"{": members, b"[": elements}
    codes = bytearray()

    def visit(entries: list[bytes]) -> None:
        for entry in entries:
            if length := entry[1:]:
                # Take all children first, because their own children follow them in the outline.
                visit(list(islice(children[entry[:1]], int(length))))
            else:
                codes.extend(entry)

    visit(list(root))
    return bytes(codes).replace(b"-", b"").rstrip(b".")


def _entries(part: bytes) -> Iterator[bytes]:
    return (match[0] for match in _ENTRY.finditer(part))
