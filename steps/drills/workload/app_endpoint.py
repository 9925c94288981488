"""The URL of the application to monitor, taken from an option or from the cluster's annotation."""

from dataclasses import dataclass
from urllib.parse import urlsplit

import click

from steps.cluster.model.client import Kube
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.policy.declared import with_declared
from steps.core.errors import BadParameters
from steps.drills.options import APP_URL, APP_URL_ANNOTATION, NO_APP_URL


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


def find_app_endpoint(cluster: ClusterHandle, app_url: str | None, *, verify_tls: bool = True) -> AppEndpoint | None:
    """Return the application to monitor, or None if none is configured.

    If `app_url` is None, the URL is read from the cluster's annotation.

    Raises:
        BadParameters: The annotation is not a valid URL.
    """
    url = app_url
    if url is None:
        resource = with_declared(cluster.kube, cluster.read())
        annotation = str(resource.annotations.get(APP_URL_ANNOTATION) or "")
        try:
            url = APP_URL.convert(annotation, None, None) if annotation else None
        except click.UsageError as error:
            raise BadParameters(
                f"Annotation {APP_URL_ANNOTATION} of cluster {cluster} is not a valid application URL: {error.message}"
            ) from error
    if url is None or url == NO_APP_URL:
        return None
    return AppEndpoint(url, _service_address(cluster.kube, urlsplit(url).hostname or ""), verify_tls)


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
