"""Tests of the application's URL, its Service address and the request timeout."""

from typing import Any, cast

import click
import pytest

from steps.cluster.model.client import Kube
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.resource import Cluster
from steps.core.errors import BadParameters
from steps.drills.options import APP_URL, APP_URL_ANNOTATION
from steps.drills.workload import http_clients
from steps.drills.workload.app_endpoint import AppEndpoint, find_app_endpoint
from steps.drills.workload.http_clients import ANSWER_SECONDS, Request, refusal, unsteady


async def test_request_timeout_is_not_rounded_up() -> None:
    """By default, aiohttp rounds up timeouts of 5 s or more, which let requests run for up to 5.96 s."""
    async with http_clients._session(AppEndpoint("http://shop/"), ANSWER_SECONDS) as session:
        assert session.timeout.total == ANSWER_SECONDS < session.timeout.ceil_threshold


def test_unsteady_message_counts_failures_by_kind() -> None:
    requests = [Request(0.0, 0.1, 200), Request(5.0, 5.1, 200), Request(5.1, 5.2, 500), Request(5.2, 5.3, 0, "x")]
    assert unsteady(requests, 1.0, 5.5) == "2 of the last 3 requests failed (HTTP 500 1 times, x 1 times)"
    assert unsteady([], 1.0, 5.5) == "no response was received"
    assert "127.0.0.9" in refusal(AppEndpoint("http://shop/", "127.0.0.9"), "x")


@pytest.mark.parametrize(
    "text",
    ["shop", "http://", "ftp://shop/", "http://a b/", "http://shop:0/", "http://shop:99999/", "http://[::1", "nothing"],
)
def test_invalid_url_is_rejected(text: str) -> None:
    with pytest.raises(click.BadParameter):
        APP_URL.convert(text, None, None)


def test_credentials_in_the_url_are_rejected_and_not_echoed() -> None:
    with pytest.raises(click.BadParameter, match="credentials") as refused:
        APP_URL.convert("https://me:hunter2@shop/", None, None)
    assert "hunter2" not in str(refused.value)
    for good in ("none", "http://shop", "https://shop.tiphys.svc:8443/health?x=1&y=%20"):
        assert APP_URL.convert(good, None, None) == good


class Api:
    """A namespace with one Service and one cluster."""

    namespace = "tiphys"

    def __init__(self, noted: str = "") -> None:
        self.noted = noted

    def find(self, resource: str, name: str) -> dict[str, Any] | None:
        if resource != "services":
            return None
        found = {"shop": "10.0.0.5", "headless": "None"}.get(name)
        return None if found is None else {"spec": {"clusterIP": found}}

    def cluster(self, name: str) -> Cluster:
        return Cluster(metadata={"name": name, "annotations": {APP_URL_ANNOTATION: self.noted} if self.noted else None})


@pytest.mark.parametrize(
    ("host", "address"),
    [
        ("shop", "10.0.0.5"),
        ("shop.tiphys.svc", "10.0.0.5"),
        ("shop.tiphys.svc.cluster.local", "10.0.0.5"),
        ("shop.other.svc", ""),
        ("shop.example.com", ""),
        ("headless", ""),
        ("gone", ""),
    ],
)
def test_service_in_the_namespace_resolves_to_its_cluster_ip(host: str, address: str) -> None:
    app_endpoint = find_app_endpoint(ClusterHandle(cast(Kube, Api()), "demo"), f"http://{host}:8080/x")
    assert app_endpoint is not None and app_endpoint.address == address and app_endpoint.host == host


def test_url_defaults_to_the_cluster_annotation() -> None:
    kube = cast(Kube, Api("https://shop/"))
    assert find_app_endpoint(ClusterHandle(kube, "demo"), None) == AppEndpoint("https://shop/", "10.0.0.5")
    assert find_app_endpoint(ClusterHandle(kube, "demo"), "none") is None
    assert find_app_endpoint(ClusterHandle(cast(Kube, Api()), "demo"), None) is None
    with pytest.raises(BadParameters, match=APP_URL_ANNOTATION):
        find_app_endpoint(ClusterHandle(cast(Kube, Api("gopher://x")), "demo"), None)
