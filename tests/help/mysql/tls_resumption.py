"""Makes the TLS handshakes between a test process and MySQL cheaper, because the server tests make thousands.

Connections that verify a CA, and steps in their own process, still use the product's settings.
"""

import ssl

from steps.clients.mysql.tls import NoCertificate, tls_context
from steps.clients.tls_socket import TlsSocket

_sessions_by_server = {}


class _ResumingSocket(TlsSocket):
    """Offers the last session with the same address. A server that has restarted answers with a full handshake."""

    def do_handshake(self, block=False):
        server = self.getpeername()
        if session := _sessions_by_server.get(server):
            self.session = session
        super().do_handshake(block)
        if not self.session_reused:
            _sessions_by_server[server] = self.session


def resume_tls_sessions():
    # A resumed session lacks the issuers' certificates, which `read_certificate` returns.
    separate = tls_context.__wrapped__()
    NoCertificate.context = lambda *_: separate
    context = tls_context()
    context.sslsocket_class = _ResumingSocket
    # TLS 1.3 would repeat the key exchange for a resumed session.
    context.maximum_version = ssl.TLSVersion.TLSv1_2
