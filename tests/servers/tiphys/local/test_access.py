"""Tests of locating the API server from a local platform's folder or from a pod's service account."""

import asyncio
import ssl
import subprocess
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest
from aiohttp import web

from steps.clients.kube.errors import Unreachable
from tiphys.local.api.access import Access, ApiServerUnknown, access, in_cluster
from tiphys.local.api.client import Kube
from tiphys.local.containers import helper
from tiphys.local.containers.helper import connect
from tiphys.local.process.settings import Settings

HOST = "127.0.0.1"


@pytest.fixture
def account(tmp_path: Path) -> Path:
    """A pod's service account folder. Its CA certificate has no key usage extension, as in many clusters."""
    folder = tmp_path / "account"
    folder.mkdir()
    subprocess.run(
        ["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-days", "2", "-subj", "/CN=test"]
        + ["-addext", "basicConstraints=critical,CA:TRUE", "-addext", f"subjectAltName=IP:{HOST}"]
        + ["-keyout", str(folder / "key"), "-out", str(folder / "ca.crt")],
        check=True,
        capture_output=True,
    )
    (folder / "token").write_text("first\n")
    return folder


def test_platform_folder_provides_the_api_address_and_token_file(tmp_path: Path) -> None:
    Settings(tmp_path, network=77).save()
    assert access(tmp_path) == Access("http://127.77.0.1:6443", tmp_path / "admin.token")
    assert access(tmp_path).tls() is None


@pytest.mark.variation
@pytest.mark.parametrize(
    ("environ", "url"),
    [
        ({"KUBERNETES_SERVICE_HOST": "10.96.0.1"}, "https://10.96.0.1:443"),
        ({"KUBERNETES_SERVICE_HOST": "fd00::1", "KUBERNETES_SERVICE_PORT": "6443"}, "https://[fd00::1]:6443"),
    ],
)
def test_in_cluster_access_uses_the_service_account(account: Path, environ: dict[str, str], url: str) -> None:
    assert in_cluster(environ, account) == Access(url, account / "token", account / "ca.crt")


def test_missing_host_variable_or_token_is_named_in_the_error(account: Path) -> None:
    with pytest.raises(ApiServerUnknown, match="KUBERNETES_SERVICE_HOST"):
        in_cluster({}, account)
    (account / "token").unlink()
    with pytest.raises(ApiServerUnknown, match="automountServiceAccountToken"):
        in_cluster({"KUBERNETES_SERVICE_HOST": "10.96.0.1"}, account)


async def test_rotated_token_is_used_in_the_next_request(account: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    seen: list[str] = []

    async def handle(request: web.Request) -> web.Response:
        seen.append(request.headers["Authorization"])
        return web.json_response({"kind": "Pod", "metadata": {"name": "a"}})

    app = web.Application()
    app.router.add_get("/{rest:.*}", handle)
    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    context.load_cert_chain(account / "ca.crt", account / "key")
    runner = web.AppRunner(app)
    await runner.setup()
    site = web.TCPSite(runner, HOST, 0, ssl_context=context)
    await site.start()
    try:
        assert site._server is not None
        port = site._server.sockets[0].getsockname()[1]  # type: ignore[attr-defined]
        async with Kube(f"https://{HOST}:{port}", account / "token", account / "ca.crt") as kube:
            await kube.get("pods", "a", "b")
            (account / "token").write_text("second\n")
            await kube.get("pods", "a", "b")
        monkeypatch.setattr(helper, "RETRY_SECONDS", 0)
        api = Access(f"https://{HOST}:{port}", account / "token", account / "ca.crt")
        monkeypatch.setattr(helper, "access", lambda _: api)
        with closing(connect(None, "b")) as in_pod:
            await asyncio.to_thread(in_pod.get, "pods", "a")
            (account / "token").write_text("third\n")
            await asyncio.to_thread(in_pod.get, "pods", "a")
        api = Access(api.url, api.token)  # Without the CA, the server must not receive the token.
        with closing(connect(None, "b")) as in_pod, pytest.raises(Unreachable, match="certificate"):
            await asyncio.to_thread(in_pod.get, "pods", "a")
    finally:
        await runner.cleanup()
    assert seen == ["Bearer first", "Bearer second", "Bearer second", "Bearer third"]


@pytest.fixture
def outside_pod(monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    """Make the process appear to run outside a pod."""
    monkeypatch.delenv("KUBERNETES_SERVICE_HOST", raising=False)
    yield


def test_connecting_outside_a_pod_requires_a_home(outside_pod: None) -> None:
    with pytest.raises(ApiServerUnknown, match="--home"):
        connect(None, "tiphys")
