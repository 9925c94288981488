"""Runs the install commands against the shared API server, as if it belonged to a local platform."""

from pathlib import Path
from typing import Any

import pytest
from click.testing import CliRunner, Result

from tests.help.local.apiserver import ApiServer
from tests.help.tiphys.install import IMAGE
from tests.help.tiphys.overlays import copy_with_few_workflows
from tiphys.cli import cli
from tiphys.clients.objects import ObjectClient
from tiphys.clients.user import Address
from tiphys.install import pack
from tiphys.local.process.settings import Settings


@pytest.fixture(scope="module")
def settings(api: ApiServer) -> Settings:
    # Copy the kubeconfig to another file name, so that the CLI treats the API server as a regular Kubernetes cluster.
    (api.home / "cluster.json").write_text(api.settings.kubeconfig.read_text())
    return api.settings


@pytest.fixture(scope="module")
def few_workflows(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return copy_with_few_workflows(tmp_path_factory.mktemp("small"))


@pytest.fixture
def small_pack(few_workflows: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Limit the install to a few workflows, which makes it several times faster."""
    monkeypatch.setattr(pack, "folder", lambda: few_workflows)


@pytest.fixture
def kube(settings: Settings, monkeypatch: pytest.MonkeyPatch) -> ObjectClient:
    monkeypatch.setenv("TIPHYS_HOME", str(settings.home))
    monkeypatch.setenv("KUBECONFIG", str(settings.home / "cluster.json"))
    return ObjectClient(Address(settings.home / "cluster.json", None, "tiphys"))


def run(*args: str, code: int = 0, stdin: str = "") -> Result:
    done = CliRunner().invoke(cli, args, input=stdin)
    assert done.exit_code == code, (done.exit_code, done.output[-2000:], done.exception)
    return done


def install(*args: str, **extra: Any) -> str:
    return run("install", "--no-wait", "--skip-checks", IMAGE, *args, **extra).output
