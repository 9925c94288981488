"""Reads the Secret tiphys-notify and the notification keys of the ConfigMap tiphys-settings."""

import base64
import hmac
import re
from dataclasses import dataclass, field

from steps.clients.kube.api import Object
from steps.clients.kube.config_maps import BinaryKeys, config_map_data
from steps.clients.kube.metadata import Meta
from steps.cluster.model.client import Kube
from steps.cluster.model.policy.settings import SETTINGS
from steps.core.submission import ui_address

NOTIFY_SECRET = "tiphys-notify"
URLS_KEY, HEARTBEAT_KEY = "urls", "heartbeat-url"
CA_KEY, PROXY_KEY, NO_PROXY_KEY = "ca-bundle", "proxy-url", "no-proxy"
UI_SETTING, SUCCESSES_SETTING = "argo-ui-url", "notify-successes"
RENAMED = f"secrets.tiphys.dev/{NOTIFY_SECRET}"
"""Annotation that overrides the name of the notification Secret. Helm sets it on the ConfigMap tiphys-settings."""

_QUOTED = re.compile(r"""(["'])(.*?)\1\s*,?\s*(#.*)?""")


@dataclass(frozen=True)
class Destination:
    """A notification URL, from one line of the key `urls` in the Secret tiphys-notify.

    Attributes:
        id: HMAC of the URL, which identifies it in the stored state. The HMAC key is the Secret's UID, so that the
            state alone is not enough to test guesses of a password in the URL.
    """

    line: int
    id: str
    url: str = field(repr=False)


@dataclass(frozen=True)
class Network:
    """How to reach the destinations.

    Attributes:
        ca_bundle: CA certificates in PEM format, which are trusted in addition to the public CAs.
        proxy: URL of an HTTP proxy. It may contain a password.
        no_proxy: Comma-separated hosts, domains and networks that bypass the proxy.
    """

    ca_bundle: str = field(default="", repr=False)
    proxy: str = field(default="", repr=False)
    no_proxy: str = ""


@dataclass(frozen=True)
class Settings:
    """The notification settings of a namespace.

    Attributes:
        secret: Name of the Secret.
        created: Creation time of the Secret, or an empty string if it does not exist.
        ui: Address of the Argo UI without a trailing slash, or an empty string.
        successes: Templates whose successful runs are reported, or ``on`` for all runbooks.
    """

    secret: str = NOTIFY_SECRET
    created: str = ""
    destinations: tuple[Destination, ...] = ()
    heartbeat: str = field(default="", repr=False)
    ui: str = ""
    successes: frozenset[str] = frozenset()
    network: Network = Network()


def read_settings(kube: Kube) -> Settings:
    settings = kube.find("configmaps", SETTINGS) or {"metadata": {}}
    secret_name = Meta(settings).annotations.get(RENAMED, NOTIFY_SECRET)
    try:
        values = config_map_data(settings)
    except BinaryKeys as error:
        values = error.readable  # Notifications must still be sent, including those about this error.
    return parse(kube.find("secrets", secret_name), values, secret_name)


def parse(secret: Object | None, values: dict[str, str], name: str = NOTIFY_SECRET) -> Settings:
    """Parse the notification settings from the Secret, if it exists, and from the `values` in tiphys-settings."""
    if secret is None:
        return Settings(name)
    salt = str(secret["metadata"].get("uid", "")).encode()
    destinations: dict[str, Destination] = {}
    for number, url in _lines(secret, URLS_KEY):
        destinations.setdefault(url, Destination(number, hmac.new(salt, url.encode(), "sha256").hexdigest()[:12], url))
    successes = re.findall(r"[a-z0-9.-]+", values.get(SUCCESSES_SETTING, "").lower())
    return Settings(
        name,
        created=str(secret["metadata"].get("creationTimestamp", "")),
        destinations=tuple(destinations.values()),
        heartbeat=next((url for _, url in _lines(secret, HEARTBEAT_KEY)), ""),
        ui=ui_address(values.get(UI_SETTING, "")),
        successes=frozenset("on" if word in ("true", "yes", "all") else word for word in successes),
        network=Network(
            _text(secret, CA_KEY).strip(),
            next((url if "://" in url else f"http://{url}" for _, url in _lines(secret, PROXY_KEY)), ""),
            ",".join(host for _, line in _lines(secret, NO_PROXY_KEY) for host in re.findall(r"[^\s,]+", line)),
        ),
    )


def _text(secret: Object, key: str) -> str:
    raw = base64.b64decode((secret.get("data") or {}).get(key) or "")
    # Also accept UTF-16, which Windows PowerShell uses when it writes files.
    return raw.decode("utf-16" if raw[:2] in (b"\xff\xfe", b"\xfe\xff") else "utf-8-sig", errors="replace")


def _lines(secret: Object, key: str) -> list[tuple[int, str]]:
    """Return the line number and URL of each entry in a key of the Secret.

    Blank lines, comments, quotes and YAML list markers are ignored.
    """
    found = []
    for number, written in enumerate(_text(secret, key).splitlines(), 1):
        line = written.strip().removeprefix("- ").strip()
        quoted = _QUOTED.fullmatch(line)
        # Treat "#" as a comment only at the start of a word, because a Slack URL can contain "#channel".
        url = quoted[2] if quoted else re.sub(r"(^|\s+)#.*", "", line)
        if url.strip():
            found.append((number, url.strip()))
    return found
