"""An aiohttp server that does not echo malformed requests.

By default, aiohttp includes the line that it could not parse in the response and the log. If that line is a mistyped
header, it may contain the bearer token.
"""

import asyncio
import logging
from typing import Any

from aiohttp import web
from aiohttp.http_exceptions import HttpProcessingError

log = logging.getLogger(__name__)


class _Protocol(web.RequestHandler):
    __slots__ = ()

    def handle_error(
        self,
        request: web.BaseRequest,
        status: int = 500,
        exc: BaseException | None = None,
        message: str | None = None,
    ) -> web.StreamResponse:
        """Respond to a malformed request without including its content."""
        if not isinstance(exc, HttpProcessingError):
            return super().handle_error(request, status, exc, message)
        log.warning("request-malformed", extra={"fault": type(exc).__name__, "status": status})
        response = web.json_response(
            {"error": f"malformed HTTP request ({type(exc).__name__}); check the request line and the headers"},
            status=status,
        )
        response.force_close()
        return response


class Server(web.Server):
    """A low-level aiohttp server that keeps malformed requests out of responses and logs."""

    def __call__(self) -> web.RequestHandler:
        return _Protocol(self, loop=asyncio.get_running_loop(), **self._kwargs)


def runner(handler: Any, **options: Any) -> web.ServerRunner:
    """Return a runner for a server that passes every request to `handler`."""
    return web.ServerRunner(Server(handler, **options), shutdown_timeout=5)
