"""A TLS socket whose failure does not affect the other connections of its thread.

Since version 3.4, OpenSSL records a failed system call in the thread's error queue. Python raises that error without
clearing the queue (python/cpython#148594), and then raises it again whenever another connection has to wait. After the
loss of a MySQL server, a step could therefore reach neither the other servers nor the API server.
"""

import ssl
from collections.abc import Callable
from functools import wraps

_CONTEXT = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)


def _clear_error_queue() -> None:
    """Python has no function for this, but it clears the queue whenever it creates a TLS object."""
    _CONTEXT.wrap_bio(ssl.MemoryBIO(), ssl.MemoryBIO(), server_hostname="unused.invalid")


def _clearing_errors[**Arguments, Result](method: Callable[Arguments, Result]) -> Callable[Arguments, Result]:
    @wraps(method)
    def call(*arguments: Arguments.args, **named: Arguments.kwargs) -> Result:
        try:
            return method(*arguments, **named)
        except ssl.SSLError:  # Python has cleared the queue.
            raise
        except OSError:
            _clear_error_queue()
            raise

    return call


class TlsSocket(ssl.SSLSocket):
    """Clears the error queue after a failure. `recv`, `recv_into` and `sendall` call the methods below."""

    do_handshake = _clearing_errors(ssl.SSLSocket.do_handshake)
    read = _clearing_errors(ssl.SSLSocket.read)
    send = _clearing_errors(ssl.SSLSocket.send)
    write = _clearing_errors(ssl.SSLSocket.write)
    unwrap = _clearing_errors(ssl.SSLSocket.unwrap)
