"""A simulated application user that sends one GET request at a time, at most every `INTERVAL_SECONDS`.

An application keeps working on requests that their client has given up, so a fixed rate would fill its queue during a
stall and prolong the outage. A request may also never be answered, for example if its pod is gone. The next one is
therefore sent after twice the last good response time, and that wait doubles with each request that gets no response.
A request fails after `ANSWER_SECONDS`, but stays open, because its response shows that the stall is over.

Each request opens a new connection, so a Service routes it to a ready pod. Redirects are not followed, and a 3xx
response counts as successful.
"""

import asyncio
import errno
import math
import socket
import threading
import time
import weakref
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, suppress
from importlib.metadata import version
from typing import NamedTuple

lazy import aiohttp
lazy from aiohttp import AddrInfoType, ClientSession
lazy from aiohttp.abc import AbstractResolver, ResolveResult

from steps.core.errors import Refused
from steps.drills.workload.app_endpoint import AppEndpoint

INTERVAL_SECONDS = 0.1
"""Shortest interval between HTTP requests to the application."""
ANSWER_SECONDS = 5.0
"""Timeout for a complete request, from the DNS lookup to the last byte of the response."""
MOST_BYTES = 1 << 20
"""Maximum number of response bytes to read."""
LAST_CALL_SECONDS = 0.5
"""Time to wait for pending responses when the measurement ends. Requests still pending then count as unanswered."""
FIRST_LOOK = 3
"""Number of probe requests that :func:`require_answers` sends."""

_FIRST_WAIT_SECONDS = 1.0
"""Time to wait for a response before the next request, until the application's speed is known."""
_LONGEST_WAIT_SECONDS = 30.0
_LATE_SECONDS = 30.0
"""Time for which a request stays open after its timeout. It covers the longest wait for the next request."""
_CLOSING_ROUNDS = 100


class Request(NamedTuple):
    """A single HTTP request. Times are seconds since the measurement started.

    Attributes:
        start: Start time, before the DNS lookup and the connection attempt.
        end: Time of the complete response or error. None if the request was pending when the measurement ended.
        status: HTTP status code, or 0 if there was no response.
        error: Short description of the error. Empty if the response was complete or is still pending.
    """

    start: float
    end: float | None
    status: int = 0
    error: str = ""

    @property
    def good(self) -> bool:
        """Whether the request received a complete response with a status from 200 to 399."""
        return self.end is not None and not self.error and 200 <= self.status < 400

    @property
    def kind(self) -> str:
        """A short description of the result, such as ``HTTP 503`` or ``connection refused``."""
        if self.end is None:
            return "not answered yet"
        return self.error or f"HTTP {self.status}"


class HttpClients(threading.Thread):
    """A thread that sends HTTP requests until it is stopped.

    Args:
        interval: Minimum seconds between requests.
        answer_seconds: Timeout per request.

    Attributes:
        requests: Completed requests, ordered by end time. The list grows while the thread runs.
        died: The error that ended the thread, if any. If set, the measurement is incomplete.
    """

    def __init__(
        self,
        app_endpoint: AppEndpoint,
        clock: Callable[[], float],
        *,
        interval: float = INTERVAL_SECONDS,
        answer_seconds: float = ANSWER_SECONDS,
    ) -> None:
        super().__init__(name="users", daemon=True)
        self._app_endpoint, self._clock, self._interval, self._answer_seconds = (
            app_endpoint,
            clock,
            interval,
            answer_seconds,
        )
        self._stopped = threading.Event()
        self.requests: list[Request] = []
        self.died = ""
        self._unanswered: list[Request] = []
        self._usual_wait = _FIRST_WAIT_SECONDS

    def run(self) -> None:
        loop = asyncio.new_event_loop()
        try:
            loop.run_until_complete(self._send())
        except Exception as error:  # Record the error so that the report shows that the measurement is incomplete.
            self.died = f"{type(error).__name__}: {error}"
        finally:
            loop.close()

    def stop(self, until: float = math.inf) -> list[Request]:
        """Stop the thread and return all requests, including pending ones, ordered by start time.

        Args:
            until: End of the measurement. Requests sent later, while the other clients were stopping, are excluded.
        """
        self._stopped.set()
        if self.ident is not None:
            self.join(LAST_CALL_SECONDS + 2.0)
        requests = (request for request in [*self.requests, *self._unanswered] if request.start <= until)
        return sorted(requests, key=lambda request: request.start)

    async def _send(self) -> None:
        pending: set[asyncio.Task[None]] = set()
        async with _session(self._app_endpoint, self._answer_seconds, _LATE_SECONDS) as session:
            wait = self._usual_wait
            while not self._stopped.is_set():
                start = self._clock()
                task = asyncio.create_task(self._record_request(session, start))
                pending.add(task)
                task.add_done_callback(pending.discard)
                task.add_done_callback(self._record_crash)
                await asyncio.sleep(self._interval)
                while not task.done() and not self._stopped.is_set() and self._clock() < start + wait:
                    await asyncio.wait([task], timeout=self._interval)
                wait = self._usual_wait if task.done() else min(2 * wait, _LONGEST_WAIT_SECONDS)
            if pending:
                await asyncio.wait(pending, timeout=LAST_CALL_SECONDS)
            for task in pending:
                task.cancel()
            await asyncio.gather(*pending, return_exceptions=True)

    def _record_crash(self, task: asyncio.Task[None]) -> None:
        if not task.cancelled() and (error := task.exception()) is not None:
            self.died = f"{type(error).__name__}: {error}"

    async def _record_request(self, session: ClientSession, start: float) -> None:
        unanswered = Request(start, None)
        self._unanswered.append(unanswered)

        def record(status: int, error: str) -> None:
            if unanswered not in self._unanswered:
                return  # This is a late response to a request that has already failed.
            self._unanswered.remove(unanswered)
            end = self._clock()
            self.requests.append(Request(start, end, status, error))
            if self.requests[-1].good:
                self._usual_wait = max(self._interval, 2 * (end - start))

        timed_out = error_kind(TimeoutError(), self._answer_seconds)
        timer = asyncio.get_running_loop().call_later(self._answer_seconds, record, 0, timed_out)
        try:
            record(*await _get(session, self._app_endpoint.url, self._answer_seconds))
        finally:
            timer.cancel()


def require_answers(app_endpoint: AppEndpoint, *, answer_seconds: float = ANSWER_SECONDS) -> str:
    """Send a few probe requests to the application and return a description of the response.

    Raises:
        Refused: A probe failed, so the effect of a fault on the application could not be measured.
    """

    async def ask() -> list[tuple[int, str]]:
        async with _session(app_endpoint, answer_seconds) as session:
            return await asyncio.gather(*(_get(session, app_endpoint.url, answer_seconds) for _ in range(FIRST_LOOK)))

    started_at = time.monotonic()
    answers = [Request(0.0, 1.0, *answer) for answer in asyncio.run(ask())]
    duration = time.monotonic() - started_at
    if all(answer.good for answer in answers):
        return f"the application at {app_endpoint.url} responds (HTTP {answers[0].status} in {duration * 1000:.0f} ms)"
    failures = [answer.kind for answer in answers if not answer.good]
    raise Refused(
        refusal(app_endpoint, f"{len(failures)} of {FIRST_LOOK} requests failed ({', '.join(sorted(set(failures)))})")
    )


def refusal(app_endpoint: AppEndpoint, problem: str) -> str:
    """Return the error message for a drill that is refused because the application is unhealthy."""
    service_address = f" (Service address {app_endpoint.address})" if app_endpoint.address else ""
    return (
        f"The application at {app_endpoint.url}{service_address} is not healthy, so no fault was injected: "
        f"{problem}. Expected a complete response with a status from 200 to 399 within {ANSWER_SECONDS:g} s. Fix the "
        "application or the URL, or set app-url=none to run without it."
    )


def unsteady(requests: list[Request], required_seconds: float, now: float) -> str:
    """Describe the application's failures during the last `required_seconds` before `now`."""
    recent = [request for request in requests if request.end is not None and request.end > now - required_seconds]
    failed = [request.kind for request in recent if not request.good]
    if not failed:
        return "no response was received"
    kinds = ", ".join(f"{kind} {failed.count(kind)} times" for kind in sorted(set(failed)))
    return f"{len(failed)} of the last {len(recent)} requests failed ({kinds})"


class _Sockets:
    """The sockets of a session. aiohttp does not wait for those that are still closing, such as in a TLS shutdown."""

    def __init__(self) -> None:
        self._sockets: weakref.WeakSet[socket.socket] = weakref.WeakSet()

    def open(self, address: AddrInfoType) -> socket.socket:
        opened = socket.socket(*address[:3])
        self._sockets.add(opened)
        return opened

    async def close(self) -> None:
        """End all connections, and run the event loop until their transports have closed the sockets."""
        for each in self._sockets:
            with suppress(OSError):
                each.shutdown(socket.SHUT_RDWR)
        for _ in range(_CLOSING_ROUNDS):
            if all(each.fileno() < 0 for each in self._sockets):
                return
            await asyncio.sleep(0.01)


@asynccontextmanager
async def _session(
    app_endpoint: AppEndpoint, answer_seconds: float, late_seconds: float = 0.0
) -> AsyncIterator[ClientSession]:

    class ServiceResolver(AbstractResolver):
        """Resolves every host name to the address of the application's Service."""

        async def resolve(self, host: str, port: int = 0, family: int = socket.AF_INET) -> list[ResolveResult]:
            return [
                ResolveResult(
                    hostname=host,
                    host=app_endpoint.address,
                    port=port,
                    family=family or socket.AF_INET,
                    proto=0,
                    flags=0,
                )
            ]

        async def close(self) -> None:
            """Do nothing, because this resolver holds no resources."""

    sockets = _Sockets()
    connector = aiohttp.TCPConnector(
        socket_factory=sockets.open,
        limit=0,
        force_close=True,
        use_dns_cache=False,
        resolver=ServiceResolver() if app_endpoint.address else None,
        ssl=app_endpoint.verify_tls,
    )
    session = aiohttp.ClientSession(
        connector=connector,
        # Disable aiohttp's rounding of timeouts up to a whole second, which could turn a 5 s timeout into 5.9 s.
        timeout=aiohttp.ClientTimeout(
            total=answer_seconds + late_seconds, connect=answer_seconds, ceil_threshold=math.inf
        ),
        # Keep the requests independent and cheap: no cookies, no decompression and no proxy from the environment.
        auto_decompress=False,
        cookie_jar=aiohttp.DummyCookieJar(),
        headers={"User-Agent": f"tiphys-drill/{version('tiphys')}"},
    )
    try:
        yield session
    finally:
        await session.close()
        await sockets.close()


async def _get(session: ClientSession, url: str, answer_seconds: float) -> tuple[int, str]:
    """Send one GET request and return its status code and error description."""
    status = 0
    try:
        async with session.get(url, allow_redirects=False) as response:
            status, bytes_read = response.status, 0
            async for chunk in response.content.iter_chunked(1 << 16):
                bytes_read += len(chunk)
                if bytes_read > MOST_BYTES:
                    break
    except (aiohttp.ClientError, OSError, ValueError) as error:
        return status, error_kind(error, answer_seconds)
    return status, ""


def error_kind(error: Exception, answer_seconds: float = ANSWER_SECONDS) -> str:  # noqa: C901
    """Return a short description of a request error, for the report."""
    match error:
        case TimeoutError():
            return f"no whole answer within {answer_seconds:g} s"
        case aiohttp.ClientConnectorDNSError():
            return "the name was not resolved"
        case aiohttp.ClientConnectorCertificateError():
            return "the TLS certificate was refused"
        case aiohttp.ClientSSLError():
            return "no TLS connection"
        case aiohttp.ClientPayloadError():
            return "the answer broke off"
        case aiohttp.ServerDisconnectedError():
            return "closed without an answer"
        case aiohttp.ClientResponseError() | ValueError():
            return "no HTTP answer"
        case OSError(errno=errno.ECONNRESET):
            return "connection reset"
        case aiohttp.ClientConnectorError(os_error=ConnectionRefusedError()):
            return "connection refused"
        case OSError(strerror=str() as message) if message:
            return message[:60].lower()
        case _:
            return type(error).__name__
