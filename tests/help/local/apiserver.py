"""A Kubernetes API server for tests, with its own folder and loopback network.

The server runs in a thread of the test process and starts in milliseconds. Tests that need to kill the server use
`ApiServerProcess` instead.
"""

import asyncio
import logging
import os
import signal
import ssl
import subprocess
import sys
import threading
import urllib.error
import urllib.request
from contextlib import closing, contextmanager, suppress
from pathlib import Path
from typing import Any

import pytest

from steps.cluster.model import client
from tests.help.local.platform import free_network
from tests.help.waiting import eventually
from tiphys.local.apiserver.__main__ import serve
from tiphys.local.platform.access import write_kubeconfig
from tiphys.local.process.service import JsonLines
from tiphys.local.process.settings import Settings

needs_kubectl = pytest.mark.usefixtures("kubectl_on_path")

LOGGERS = ("tiphys.local.apiserver", "aiohttp", "asyncio")
"""The loggers whose records are written to the server's log."""


class ApiServer:
    """An API server whose state is in a new or existing directory."""

    def __init__(self, home: Path):
        self.home = home
        self.settings = Settings(home, network=free_network())
        self.settings.save()
        self._log = self.home / "apiserver.log"

    def __enter__(self):
        self.start()
        return self

    def __exit__(self, *exception):
        self.stop()

    @contextmanager
    def connect(self, namespace="tiphys"):
        """Yield the steps' client for this server, with KUBECONFIG pointing to it."""
        with pytest.MonkeyPatch.context() as patch:
            patch.setenv("KUBECONFIG", str(self.settings.kubeconfig))
            with closing(client.connect(namespace)) as kube:
                yield kube

    def start(self) -> None:
        self._launch()
        try:
            eventually(self._answers, "the API server to answer", seconds=60, interval=0.01)
        except AssertionError as error:
            raise AssertionError(f"{error}\n{self.log()}") from None
        write_kubeconfig(self.settings)

    def _answers(self) -> bool:
        try:
            self.request("GET", "/readyz")
        except OSError:
            assert self._lives(), "the API server exited"
            return False
        return True

    def stop(self) -> None:
        self._loop.call_soon_threadsafe(self._serving.cancel)
        self._thread.join(60)
        assert not self._thread.is_alive(), "the API server did not stop"

    def _launch(self) -> None:
        ready = threading.Event()
        self._thread = threading.Thread(target=lambda: asyncio.run(self._serve(ready)), name="apiserver", daemon=True)
        self._thread.start()
        assert ready.wait(60)

    async def _serve(self, ready: threading.Event) -> None:
        self._loop = asyncio.get_running_loop()
        self._serving = asyncio.ensure_future(serve(self.home))
        ready.set()
        handler = logging.FileHandler(self._log)
        handler.setFormatter(JsonLines("apiserver"))
        for name in LOGGERS:
            logging.getLogger(name).addHandler(handler)
        try:
            with suppress(asyncio.CancelledError):
                await self._serving
        finally:
            # Close the clients' open connections, as the exit of a process would.
            for transport in list(self._loop._transports.values()):  # type: ignore[attr-defined]
                transport.abort()
            await asyncio.sleep(0)
            for name in LOGGERS:
                logging.getLogger(name).removeHandler(handler)
            handler.close()

    def _lives(self) -> bool:
        return self._thread.is_alive()

    def log(self) -> str:
        return self._log.read_text()

    def token(self) -> str:
        return self.settings.token_file.read_text().strip()

    def request(
        self,
        method: str,
        path: str,
        body: bytes | None = None,
        headers: dict[str, str] | None = None,
        token: str | None = None,
    ) -> tuple[int, bytes]:
        """Send an HTTP request and return the status and body, also for an error status."""
        given = {"Authorization": f"Bearer {token if token is not None else self.token()}"}
        if body is not None:
            given["Content-Type"] = "application/json"
        request = urllib.request.Request(self.settings.api_url + path, body, given | (headers or {}), method=method)
        try:
            with urllib.request.urlopen(request, timeout=30) as answer:
                return answer.status, answer.read()
        except urllib.error.HTTPError as error:
            with error:
                return error.code, error.read()

    def kubectl(self, *words: str, given: str = "", ok: bool = True) -> str:
        """Run kubectl and return its output. If `ok` is false, expect a failure and include stderr."""
        done = subprocess.run(
            ["kubectl", *words],
            env={**os.environ, "KUBECONFIG": str(self.settings.kubeconfig), "HOME": str(self.home)},
            input=given,
            capture_output=True,
            text=True,
            timeout=60,
        )
        assert (done.returncode == 0) is ok, done.stdout + done.stderr
        return done.stdout if ok else done.stdout + done.stderr


class ApiServerProcess(ApiServer):
    """An API server in a separate process, which a test can kill and restart."""

    _process: subprocess.Popen[bytes]

    def _launch(self) -> None:
        with self._log.open("ab") as log:
            command = [sys.executable, "-m", "tiphys.local.apiserver", "--home", str(self.home)]
            self._process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def _lives(self) -> bool:
        return self._process.poll() is None

    def stop(self, how: int = signal.SIGTERM) -> int:  # type: ignore[override]
        self._process.send_signal(how)
        return self._process.wait(60)


def tls_context(settings: Settings) -> ssl.SSLContext:
    return ssl.create_default_context(cafile=str(settings.home / f"apiserver-{settings.api_host}.crt"))


def pod(name: str, namespace: str, **spec: Any) -> dict[str, Any]:
    """Return a minimal Pod."""
    labels = spec.pop("labels", {"app": "x"})
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": name, "namespace": namespace, "labels": labels},
        "spec": {"containers": [{"name": "main", "image": "localhost/host:1"}], **spec},
    }


def config_map(name: str, namespace: str, **data: str) -> dict[str, Any]:
    return {"metadata": {"name": name, "namespace": namespace}, "data": data}


def object_of(kind: str, name: str, version: str = "v1", **fields: Any) -> dict[str, Any]:
    labels = fields.pop("labels", {})
    return {"apiVersion": version, "kind": kind, "metadata": {"name": name, "labels": labels}, **fields}
