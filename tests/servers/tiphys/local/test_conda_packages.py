"""Tests of selecting MySQL 8.4 and downloading it, from a channel on loopback."""

import hashlib
import io
import sys
import tarfile
import zipfile
from functools import partial
from http.server import SimpleHTTPRequestHandler

import pytest
import zstandard

from tests.help.http_server import serving
from tiphys.local.containers import images
from tiphys.local.innodbcluster import names
from tiphys.local.mysql import conda_packages, packages, versions
from tiphys.local.mysql.installation import MySQLUnavailable

SERVER = "mysql-server-8.4.2-0.conda"


def write_package(path, program):
    files = io.BytesIO()
    with tarfile.open(fileobj=files, mode="w") as archive:
        entry = tarfile.TarInfo(f"bin/{program}")
        entry.mode = 0o755
        archive.addfile(entry)
    with zipfile.ZipFile(path, "w") as package:
        package.writestr(f"pkg-{path.stem}.tar.zst", zstandard.compress(files.getvalue()))
        package.writestr(f"info-{path.stem}.tar.zst", zstandard.compress(bytes(tarfile.RECORDSIZE)))
    return f"{hashlib.sha256(path.read_bytes()).hexdigest()}  {path.name}\n"


@pytest.fixture
def channel(tmp_path, monkeypatch):
    """Select 8.4, with a cache that has only the default installation. Return the channel's folder."""
    monkeypatch.delenv(packages.SERIES, raising=False)
    monkeypatch.delenv(versions.FOLDER, raising=False)
    default = packages.ensure()
    if default.version.startswith("8.4."):
        pytest.skip("MySQL 8.4 is on PATH, so nothing is downloaded")
    folder = tmp_path / "channel/linux-64"
    folder.mkdir(parents=True)
    pins = write_package(folder / "mysql-client-8.4.2-0.conda", "mysql") + write_package(folder / SERVER, "mysqld")
    (folder / "pins").write_text(pins)
    monkeypatch.setattr(conda_packages, "PINS", folder / "pins")
    monkeypatch.setattr(conda_packages.platform, "machine", lambda: "x86_64")
    monkeypatch.setattr(packages, "_default", lambda: default)
    monkeypatch.setenv("TIPHYS_CACHE", str(tmp_path / "cache"))
    monkeypatch.setenv(packages.SERIES, "8.4")
    with serving(partial(SimpleHTTPRequestHandler, directory=tmp_path)) as port:
        monkeypatch.setattr(conda_packages, "CHANNEL", f"http://127.0.0.1:{port}/channel")
        yield folder


def test_selected_series_is_downloaded_once_and_becomes_the_default(channel):
    with pytest.raises(MySQLUnavailable, match="TIPHYS_MYSQL is 8.4, but that release series is not installed"):
        packages.find()
    mysql = packages.ensure()
    assert (mysql.version, mysql.origin) == ("8.4.2", "conda-forge")
    assert mysql.command("mysqld") and mysql.command("mysql")
    (channel / SERVER).unlink()
    assert packages.ensure() == mysql
    assert versions.default_version() == "8.4.2"


def test_downloaded_series_is_available_beside_the_default(channel, monkeypatch):
    image = f"{names.SERVER_IMAGE}:8.4.2"
    monkeypatch.delenv(packages.SERIES)
    default = packages.ensure()
    with pytest.raises(MySQLUnavailable, match="TIPHYS_MYSQL=8.4 python -m tiphys.local.mysql.packages"):
        versions.resolve(image)
    with monkeypatch.context() as advice:
        advice.setenv(packages.SERIES, "8.4")
        advice.setattr(packages, "data_template", lambda _: None)
        assert packages.main() == 0
    assert packages.find() == default
    assert versions.resolve(image).mysql.version == "8.4.2"
    assert versions.resolve(f"{names.SERVER_IMAGE}:{default.version}") == versions.Choice(default)


def test_router_of_the_default_installation_is_used_with_a_note(channel, tmp_path):
    packages.ensure()
    container = {"name": "router", "image": f"{names.ROUTER_IMAGE}:8.4.2"}
    launch = images.launch(container, {"metadata": {"name": "demo-router", "namespace": "n"}}, {}, tmp_path)
    router = versions.resolve_router(container["image"]).mysql
    assert router.command("mysqlrouter")
    assert launch.note == f"MySQL 8.4.2 is installed without Router; running Router {router.version} instead"


def test_older_router_is_not_used_for_a_newer_server(channel):
    programs = versions.folder() / "99.0.0/bin"
    programs.mkdir(parents=True)
    (programs / "mysqld").touch()
    with pytest.raises(MySQLUnavailable, match="no MySQL Router 99.0.0 or later is installed"):
        versions.resolve_router(f"{names.ROUTER_IMAGE}:99.0.0")


@pytest.mark.parametrize(("content", "cause"), [(b"other", "has the SHA-256 sum"), (None, "is not available")])
def test_failed_download_installs_nothing_and_can_be_repeated(channel, content, cause):
    original = (channel / SERVER).read_bytes()
    (channel / SERVER).unlink()
    if content:
        (channel / SERVER).write_bytes(content)
    with pytest.raises(MySQLUnavailable, match=f"could not be downloaded: .*{SERVER} {cause}"):
        packages.ensure()
    assert not list(conda_packages.root().parent.iterdir())
    (channel / SERVER).write_bytes(original)
    assert packages.ensure().version == "8.4.2"


def test_installed_tool_without_the_conda_client_uses_the_download_of_a_clone(channel, monkeypatch):
    with monkeypatch.context() as tool:
        tool.setitem(sys.modules, "rattler", None)
        with pytest.raises(MySQLUnavailable, match="run `make mysql MYSQL=8.4` in a clone"):
            packages.ensure()
    monkeypatch.setattr(packages, "data_template", lambda _: None)
    assert packages.main() == 0  # This is the command of that target.
    monkeypatch.setitem(sys.modules, "rattler", None)
    assert packages.ensure().version == "8.4.2"


def test_other_processor_is_refused(channel, monkeypatch):
    monkeypatch.setattr(conda_packages.platform, "machine", lambda: "aarch64")
    with pytest.raises(MySQLUnavailable, match="this machine is aarch64.*on PATH"):
        packages.ensure()


@pytest.mark.parametrize("series", ["8.0", "8.", "8.4.20", "latest"])
def test_unknown_series_is_refused(channel, monkeypatch, series):
    monkeypatch.setenv(packages.SERIES, series)
    with pytest.raises(MySQLUnavailable, match=f"TIPHYS_MYSQL is {series}, but"):
        packages.ensure()
    assert not conda_packages.root().exists()
