"""Computes and checks the password hashes that MySQL stores in `mysql.user`.

A statement that sets a hash does not contain the password. A check against a stored hash needs no login, and
distinguishes an account's primary password from its secondary one.
"""

import base64
import hashlib
import re
import secrets

_SHA2 = re.compile(r"\$([AB])\$([0-9A-Fa-f]{3})\$(.{20}).+", re.DOTALL)
"""A hash of caching_sha2_password: the algorithm, thousands of rounds in hexadecimal, the salt and the digest."""
_NATIVE = re.compile(r"\*[0-9A-F]{40}")
_CRYPT_DIGITS = "./0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"


def is_supported(stored: str) -> bool:
    """Return whether a hash is in a format of caching_sha2_password or mysql_native_password."""
    return bool(_SHA2.fullmatch(stored) or _NATIVE.fullmatch(stored))


def matches(stored: str, password: str) -> bool:
    """Return whether `stored` is a hash of `password`."""
    return is_supported(stored) and _hash(stored, password, "") == stored


def hash_like(stored: str, password: str) -> str:
    """Return a hash of `password` with a new salt, in the format of the supported hash `stored`."""
    return _hash(stored, password, secrets.token_urlsafe(15))


def new_hash(password: str) -> str:
    """Return a hash of `password` in the default format of caching_sha2_password."""
    return hash_like("$A$005$" + "x" * 63, password)


def _hash(stored: str, password: str, salt: str) -> str:
    key = password.encode()
    if not (parts := _SHA2.fullmatch(stored)):
        return "*" + hashlib.sha1(hashlib.sha1(key).digest()).hexdigest().upper()
    salt = salt or parts[3]
    rounds = int(parts[2], 16) * 1000
    if parts[1] == "A":
        digest = _sha256_crypt(key, salt.encode(), rounds)
    else:
        digest = base64.b64encode(hashlib.pbkdf2_hmac("sha512", key, salt.encode(), rounds)).decode()
    return f"${parts[1]}${parts[2]}${salt}{digest}"


def _sha256_crypt(key: bytes, salt: bytes, rounds: int) -> str:
    """Return the digest of the SHA-crypt algorithm. crypt(3) cannot compute it, because it shortens MySQL's salt."""

    def sha256(data: bytes) -> bytes:
        return hashlib.sha256(data).digest()

    def repeated(block: bytes, length: int) -> bytes:
        return (block * (length // len(block) + 1))[:length]

    alternate = sha256(key + salt + key)
    by_bits = b"".join(alternate if len(key) >> bit & 1 else key for bit in range(len(key).bit_length()))
    digest = sha256(key + salt + repeated(alternate, len(key)) + by_bits)
    key = repeated(sha256(key * len(key)), len(key))
    salt = repeated(sha256(salt * (16 + digest[0])), len(salt))
    for number in range(rounds):
        middle = (salt if number % 3 else b"") + (key if number % 7 else b"")
        digest = sha256(key + middle + digest if number % 2 else digest + middle + key)
    groups = [bytes(digest[(21 * group + offset) % 30] for offset in (0, 10, 20)) for group in range(10)]
    values = [int.from_bytes(group) for group in [*groups, bytes([digest[31], digest[30]])]]
    return "".join(_CRYPT_DIGITS[value >> shift & 63] for value in values for shift in (0, 6, 12, 18))[:43]
