"""Sends one message to one destination, through Apprise or PagerDuty's Events API v2.

Destination URLs contain tokens, and the libraries quote URLs in their logs and exceptions. This module therefore never
copies a library's messages into its own logs or errors.
"""

import hashlib
import logging
import re
import threading
from collections.abc import Callable
from dataclasses import replace
from typing import Any, Protocol
from urllib.parse import parse_qs, unquote, urlsplit

lazy import apprise
lazy import requests
lazy from apprise import NotifyBase, NotifyLogEntry, conversion
lazy from apprise.plugins import N_MGR

from steps.orchestration.notify.message import ATTENTION, INFORMATION, MAX_FIELD, PROBLEM, RECOVERY, Message
from steps.orchestration.notify.settings import CA_KEY, NO_PROXY_KEY, PROXY_KEY

TIMEOUT = 8.0
"""Timeout of an HTTP request that does not go through Apprise, in seconds."""

TEST_KEY = "test"
"""The `Message.key` of the message that `notify-test` sends."""

PAGERDUTY_HOSTS = {"us": "https://events.pagerduty.com", "eu": "https://events.eu.pagerduty.com"}

_MENTION = re.compile(r"(?<=@)(?=(?:everyone|here|channel|all|room)\b)|(?<=<)(?=at>|@)", re.IGNORECASE)
"""Matches the position at which to split a chat mention such as `@channel`, so that the mention pings no one.

Escaping is not enough, because Apprise and chat services recognize mentions even in escaped text.
"""

_CAUSES = {
    r"(Hostname|IP address) mismatch": "the TLS certificate is for another host name",
    r"certificate (has expired|is not yet valid)": "the TLS certificate has expired or is not yet valid",
    r"CERTIFICATE_VERIFY_FAILED": f"the TLS certificate is not signed by a trusted CA; add the CA to {CA_KEY}",
    r"SSLError|\[SSL": "the TLS handshake failed",
    r"ProxyError|[Pp]roxy URL|SOCKS": f"no connection through the proxy; check {PROXY_KEY} and {NO_PROXY_KEY}",
}
"""Patterns in the text of a library's exception, and the cause to report for each. The first match counts."""

_LOADING = threading.Lock()


class NotSent(Exception):
    """A message was not delivered. The text of this error never contains a part of the URL."""


class Sender(Protocol):
    service: str

    def send(self, message: Message) -> None:
        """Deliver a message, or raise `NotSent`."""


def sender_for(url: str) -> Sender:
    """Return the sender for a URL without contacting the service. Raise `NotSent` if the URL is not valid."""
    try:
        return PagerDuty(url) if url.lower().startswith("pagerduty://") else Apprise(url)
    except NotSent:
        raise
    except Exception as error:  # Apprise's plugins raise many kinds of errors for a malformed URL.
        raise NotSent(f"not a valid URL ({type(error).__name__})") from None


class Apprise:
    """Sends messages to any service that Apprise supports."""

    def __init__(self, url: str) -> None:
        logger = logging.getLogger("apprise")
        logger.propagate = False
        logger.setLevel(logging.DEBUG)  # Apprise logs the cause of a connection error only at this level.
        with _LOADING:
            asset = apprise.AppriseAsset(app_id="Tiphys", app_desc="Tiphys", async_mode=False)
            plugin = apprise.Apprise.instantiate(url, asset=asset)
            scheme = url.partition("://")[0].lower()
            if plugin is None and scheme in N_MGR and not N_MGR[scheme].enabled:
                service = N_MGR[scheme].service_name
                raise NotSent(f"{service} is not supported, because the step image lacks its library; use a webhook")
        if plugin is None:
            raise NotSent("not a valid Apprise URL")
        self._plugin: NotifyBase = plugin
        self._client = apprise.Apprise(asset=asset)
        self._client.add(plugin)
        self.service = str(plugin.service_name)

    def send(self, message: Message) -> None:
        if message.silent:
            return
        notes: list[NotifyLogEntry] = []
        try:
            result = self._client.notify(
                self._body(message),
                message.title,
                notify_type=message.level,
                # Declare the body as plain text. Otherwise Apprise sends it unescaped, as if it were Markdown or HTML.
                body_format="text",
                log_callback=lambda entry, _plugin: notes.append(entry),
                log_level=logging.DEBUG,
            )
        except Exception as error:
            raise NotSent(f"Apprise failed with {type(error).__name__}") from None
        if not result:
            # Skip the other debug entries, because they quote the message, which may describe a similar error.
            errors = (note.message for note in notes if note.level != "DEBUG" or "Exception:" in note.message[:40])
            text = " ".join(errors)
            if status := re.search(r"\berror=([1-5]\d\d)\b", text):
                raise NotSent(f"HTTP status {status[1]}")
            raise NotSent(_cause(text, "no connection, or the message was rejected"))

    def _body(self, message: Message) -> str:
        """Return the message body, with its free text shortened to fit the service's size limit.

        Apprise would otherwise cut off the links at the end of the body.
        """
        escape: Callable[[str], str] = conversion.text_to_markdown
        limit, body = MAX_FIELD, message.body()
        while limit > 80 and len(escape(body)) > self._plugin.body_maxlen - len(message.title):
            limit -= 40
            body = message.body(limit)
        is_chat = self.service not in ("JSON", "XML", "Form", "E-Mail")
        return _MENTION.sub("\N{ZERO WIDTH SPACE}", body) if is_chat else body


class PagerDuty:
    """Triggers and resolves PagerDuty incidents. It does not use Apprise, which cannot resolve them.

    The URL is ``pagerduty://INTEGRATION_KEY``, optionally with ``?region=eu``, or with ``?url=`` for a compatible
    service. Apprise's form, ``pagerduty://INTEGRATION_KEY@API_KEY``, is also accepted.
    """

    service = "PagerDuty"

    def __init__(self, url: str) -> None:
        parts = urlsplit(url)
        options = {name: values[-1] for name, values in parse_qs(parts.query).items()}
        self._key = unquote(parts.netloc.partition("@")[0])
        self._host = options.get("url") or PAGERDUTY_HOSTS.get(options.get("region", "us").lower(), "")
        if not re.fullmatch(r"[\w-]+", self._key) or not self._host.startswith(("https://", "http://")):
            raise NotSent("expected pagerduty://INTEGRATION_KEY, optionally with ?region=eu or ?url=https://HOST")

    def send(self, message: Message) -> None:
        if message.key == TEST_KEY:
            self._post(message)
            self._post(replace(message, level=RECOVERY))
        elif message.level != INFORMATION:
            self._post(message)

    def _post(self, message: Message) -> None:
        key = f"tiphys/{message.namespace}/{message.key}"
        event: dict[str, Any] = {
            "routing_key": self._key,
            "dedup_key": key if len(key) <= 255 else hashlib.sha256(key.encode()).hexdigest(),
            "event_action": "resolve" if message.level == RECOVERY else "trigger",
        }
        if message.level != RECOVERY:
            event["payload"] = {
                "summary": message.title,
                "source": message.cluster[:80] or message.namespace,
                "severity": {PROBLEM: "critical", ATTENTION: "warning"}.get(message.level, "info"),
                "timestamp": message.at,
                "group": message.namespace,
                "custom_details": message.fields(),
            }
            links = {"Run": message.run, "Report": message.report}
            event["links"] = [{"href": url, "text": text} for text, url in links.items() if url.startswith("http")]
        request("POST", f"{self._host.rstrip('/').removesuffix('/v2/enqueue')}/v2/enqueue", event)


def request(method: str, url: str, document: dict[str, Any] | None = None) -> None:
    """Send an HTTP request. Raise `NotSent` unless the response has a 2xx status."""
    try:
        with requests.request(method, url, json=document, timeout=TIMEOUT, stream=True) as response:
            status = response.status_code
    except (requests.RequestException, ValueError) as error:
        default = "not a valid HTTP URL" if isinstance(error, ValueError) else "no connection"
        raise NotSent(_cause(str(error), default)) from None
    if not 200 <= status <= 299:
        raise NotSent(f"HTTP status {status}")


def _cause(error: str, default: str) -> str:
    return next((cause for pattern, cause in _CAUSES.items() if re.search(pattern, error)), default)
