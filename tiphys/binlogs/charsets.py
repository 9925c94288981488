"""Converts strings in MySQL's character sets to Unicode, with the same result as the server."""

from functools import cache

lazy from mysql.connector.charsets import MYSQL_CHARACTER_SETS

BINARY = 63
"""The ID of the collation `binary`."""

_CODECS = {
    **{name: name for name in ("ascii", "big5", "cp850", "cp852", "cp866", "cp932", "gb2312", "gbk", "gb18030")},
    **{name: name for name in ("cp1250", "cp1251", "cp1256", "cp1257", "latin2", "latin5", "greek", "hebrew")},
    **dict.fromkeys(["utf8", "utf8mb3", "utf8mb4"], "utf-8"),
    **dict.fromkeys(["ucs2", "utf16"], "utf-16-be"),
    **dict.fromkeys(["ujis", "eucjpms"], "euc_jp"),
    "utf16le": "utf-16-le",
    "utf32": "utf-32-be",
    "latin1": "latin-1",
    "latin7": "iso8859_13",
    "koi8r": "koi8_r",
    "koi8u": "koi8_u",
    "macce": "mac_latin2",
    "macroman": "mac_roman",
    "euckr": "cp949",
    "sjis": "shift_jis",
    "tis620": "tis_620",
    "hp8": "hp_roman8",
}
_LATIN1 = {byte: bytes([byte]).decode("cp1252", "ignore") or chr(byte) for byte in range(0x80, 0xA0)}
"""MySQL's latin1 is cp1252, plus the control characters for the five bytes that cp1252 does not define."""
_DISPUTED = {
    "big5": "\u02cd\u2574\uff0f\uff3c\uffe3",
    "cp866": "\xa4\u2116",
    "eucjpms": "\xa2\xa3\xa6\xac\u2016\u2212\u301c",
    "gb18030": "\u1e3f\ue7c7",
    "greek": "\u2018\u2019",
    "hebrew": "\xaf",
    "koi8u": "\u2219",
    "sjis": "\uff3c",
    "ujis": "\uff3c",
    "swe7": "@[\\]^`{|}~\x7f",
}
"""The characters for which Python's codec disagrees with MySQL, by character set."""


@cache
def collation_names(collation: int) -> tuple[str, str]:
    """Return the character set and the name of a collation, or empty strings if its ID is unknown."""
    known = MYSQL_CHARACTER_SETS[collation] if collation < len(MYSQL_CHARACTER_SETS) else None
    return (known[0], known[1]) if known else ("", "")


def decode_text(data: bytes, collation: int) -> str | None:
    """Return a string as Unicode, or None if the conversion is not certain. Binary strings must be ASCII."""
    charset = collation_names(collation)[0]
    try:
        text = data.decode(_CODECS.get(charset, "ascii"))
    except UnicodeDecodeError:
        return None
    if not charset or any(char in text for char in _DISPUTED.get(charset, "")):
        return None
    if charset == "ucs2" and 2 * len(text) != len(data):  # Unlike UTF-16, ucs2 has no surrogate pairs.
        return None
    # Big5 has duplicate codes for some characters. Python decodes them, but MySQL rejects them.
    if charset == "big5" and text.encode("big5") != data:
        return None
    return text.translate(_LATIN1) if charset == "latin1" else text
