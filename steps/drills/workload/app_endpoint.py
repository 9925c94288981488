"""The URL of the application to monitor, taken from an option or from the cluster's annotation."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any
from urllib.parse import urlsplit

import click

from steps.cluster.client import Kube
from steps.cluster.policy.declared import with_declared
from steps.core.declare import option
from steps.core.errors import BadParameters
from steps.core.parameters import Text

ANNOTATION = "tiphys.dev/app-url"
"""InnoDBCluster annotation with the application URL. It is used if `--app-url` is not set."""
NONE = "none"
"""The `--app-url` value that disables application monitoring even if the cluster is annotated with a URL."""


class AppUrl(Text):
    """An HTTP or HTTPS URL without credentials, or ``none``."""

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> str:
        text = str(value)
        if text == NONE:
            return text
        # Check for credentials first, because the other error messages quote the URL and could reveal a password.
        if "@" in text:
            self.fail("the URL must not contain credentials; remove the part before the @", param, ctx)
        text = super().convert(text, param, ctx)
        try:
            parts = urlsplit(text)
            is_valid = parts.scheme in ("http", "https") and bool(parts.hostname) and parts.port != 0
            problem = "" if is_valid else "not a valid http:// or https:// URL"
        except ValueError as error:
            problem = str(error)
        if problem:
            self.fail(f"{text[:60]!r}: {problem}; expected a URL such as http://shop/health", param, ctx)
        return text


APP_URL = AppUrl("an application URL", "A-Za-z0-9:/.?=&%_~+,;-", 500, first="hn")


@dataclass(frozen=True)
class AppEndpoint:
    """The HTTP endpoint of the monitored application.

    Attributes:
        address: Cluster IP to connect to if the host is a Service in the drill's namespace. If empty, the host name is
            resolved for every request.
        verify_tls: Whether the HTTPS certificate must be valid.
    """

    url: str
    address: str = ""
    verify_tls: bool = True

    @property
    def host(self) -> str:
        return urlsplit(self.url).hostname or ""


def find_app_endpoint(kube: Kube, cluster: str, app_url: str | None, *, verify_tls: bool = True) -> AppEndpoint | None:
    """Return the application to monitor, or None if none is configured.

    If `app_url` is None, the URL is read from the cluster's annotation.

    Raises:
        BadParameters: The annotation is not a valid URL.
    """
    url = app_url
    if url is None:
        resource = with_declared(kube, kube.cluster(cluster))
        annotation = str(resource.annotations.get(ANNOTATION) or "")
        try:
            url = APP_URL.convert(annotation, None, None) if annotation else None
        except click.UsageError as error:
            raise BadParameters(
                f"Annotation {ANNOTATION} of cluster {cluster} is not a valid application URL: {error.message}"
            ) from error
    if url is None or url == NONE:
        return None
    return AppEndpoint(url, _service_address(kube, urlsplit(url).hostname or ""), verify_tls)


def _service_address(kube: Kube, host: str) -> str:
    """Return the cluster IP if `host` names a Service in this namespace, or an empty string otherwise.

    DNS is bypassed because a DNS failure must not fail a MySQL drill, and because the local platform has no cluster
    DNS.
    """
    name, _, domain = host.partition(".")
    namespace = kube.namespace
    if domain not in ("", namespace, f"{namespace}.svc", f"{namespace}.svc.cluster.local"):
        return ""
    service = kube.find("services", name)
    address = str((service or {}).get("spec", {}).get("clusterIP") or "")
    return "" if address == "None" else address


app_url = option(
    "--app-url",
    type=APP_URL,
    default=None,
    help="HTTP or HTTPS URL of an application that uses the cluster. It is requested ten times per second "
    f"to measure application downtime. If empty, the cluster's {ANNOTATION} annotation is used, if "
    "present.",
)

app_verify_tls = option(
    "--app-verify-tls",
    type=click.BOOL,
    default=True,
    help="Whether to verify the application's HTTPS certificate.",
)
