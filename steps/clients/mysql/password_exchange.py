"""The RSA password exchange of caching_sha2_password, which the pure-Python driver lacks.

A server asks for the password at an account's first login. Without TLS, the driver would send it in clear text, and the
server would reject it. The server's public key is not verified, so the exchange protects only against eavesdropping.
"""

from __future__ import annotations

from itertools import cycle
from typing import Any, cast

from mysql.connector import ProgrammingError, errorcode
from mysql.connector.network import MySQLSocket, MySQLTCPSocket
from mysql.connector.plugins.caching_sha2_password import MySQLCachingSHA2PasswordAuthPlugin
from mysql.connector.protocol import EXCHANGE_FURTHER_STATUS

_NONCE_BYTES = 20
_REQUEST_PUBLIC_KEY = b"\2"


class CachingSha2Plugin(MySQLCachingSHA2PasswordAuthPlugin):
    """Encrypts the password with the server's public key if a TCP connection has no TLS."""

    def _scramble(self, auth_data: bytes) -> bytes:
        self._nonce = auth_data[:_NONCE_BYTES]
        return super()._scramble(auth_data)

    def auth_more_response(self, sock: MySQLSocket, auth_data: bytes, **kwargs: Any) -> bytes:
        is_secure = self.ssl_enabled or not isinstance(sock, MySQLTCPSocket)
        if is_secure or auth_data != bytes([self.perform_full_authentication]):
            return super().auth_more_response(sock, auth_data, **kwargs)
        sock.send(_REQUEST_PUBLIC_KEY)
        reply = bytes(sock.recv())
        if reply[4] != EXCHANGE_FURTHER_STATUS:
            return reply  # The driver raises the server's error.
        sock.send(self._encrypt_password(reply[5:]))
        return bytes(sock.recv())

    def _encrypt_password(self, public_key: bytes) -> bytes:
        from cryptography.hazmat.primitives.asymmetric import padding, rsa
        from cryptography.hazmat.primitives.hashes import SHA1
        from cryptography.hazmat.primitives.serialization import load_pem_public_key

        masked = bytes(byte ^ mask for byte, mask in zip(self._password.encode() + b"\0", cycle(self._nonce)))
        try:
            key = cast(rsa.RSAPublicKey, load_pem_public_key(public_key))
            return key.encrypt(masked, padding.OAEP(padding.MGF1(SHA1()), SHA1(), None))
        except ValueError as error:
            raise ProgrammingError(
                "The server's RSA key is invalid, or too short for the password. Turn on TLS on the server",
                errno=errorcode.ER_ACCESS_DENIED_ERROR,
            ) from error
