"""Clients for Kubernetes, MySQL and S3. They know nothing about the runbooks."""

import ssl

from steps.clients.tls_socket import TlsSocket

# This applies to the whole process, because the client libraries create their own contexts and share the threads.
ssl.SSLContext.sslsocket_class = TlsSocket
