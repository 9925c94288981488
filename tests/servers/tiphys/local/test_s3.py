import asyncio
import base64
import dataclasses
import io
import json
import os
import signal
import stat
import time
from contextlib import suppress
from pathlib import Path

import pytest
import yaml
from botocore.exceptions import ClientError

from tests.help.local.platform import clean, new_home, program_on_path, running
from tests.help.waiting import eventually, eventually_async
from tiphys.local.api.client import Kube
from tiphys.local.api.errors import ApiError
from tiphys.local.process.processes import of_platform
from tiphys.local.process.settings import Settings
from tiphys.local.s3 import build
from tiphys.local.s3.credentials import credentials_file, list_bucket, load_or_make
from tiphys.local.s3.publish import repositories
from tiphys.local.s3.server import build_when_idle
from tiphys.local.s3.state import State, wait_until_ready

pytestmark = pytest.mark.variation


@pytest.fixture
def settings(tmp_path: Path) -> Settings:
    return new_home(tmp_path / "home")


def ready(home: Path) -> State:
    state = asyncio.run(wait_until_ready(home, 40))
    assert state.phase == "ready", state
    return state


@pytest.mark.parametrize(
    ("output", "version"),
    [
        ("go version go1.26.8 linux/amd64", (1, 26)),
        ("go version go1.9 linux/386", (1, 9)),
        ("command not found", (0, 0)),
    ],
)
def test_go_version_is_parsed(output: str, version: tuple[int, int]) -> None:
    assert build.parse_go_version(output) == version


def test_keys_are_random_stable_and_private(settings: Settings, tmp_path: Path) -> None:
    first = load_or_make(settings)
    assert load_or_make(settings) == first
    assert stat.S_IMODE(credentials_file(settings.home).stat().st_mode) == 0o600
    assert load_or_make(new_home(tmp_path / "other")).secret_key != first.secret_key
    assert first.secret_key not in repr(first)


def test_artifact_repository_references_the_secret_and_contains_no_key(settings: Settings) -> None:
    credentials = load_or_make(settings)
    data = repositories(credentials)["data"]["default"]
    assert credentials.secret_key not in data and credentials.access_key not in data
    s3 = yaml.safe_load(data)["s3"]
    assert (s3["endpoint"], s3["insecure"]) == (f"{settings.s3_host}:7070", True)
    assert s3["secretKeySecret"] == {"name": "tiphys-s3", "key": "secretKey"}


@pytest.mark.usefixtures("versitygw")
def test_server_persists_objects_checks_signatures_and_exits_with_its_parent(settings: Settings) -> None:
    credentials = load_or_make(settings)
    with running("tiphys.local.s3", settings) as process:
        state = ready(settings.home)
        assert state.kind == "versitygw"
        credentials.client().put_object(Bucket="tiphys", Key="runs/one/report.html", Body=b"x" * 100_000)
        for wrong in ({"secret_key": "wrong"}, {"access_key": "wrong"}):
            with pytest.raises(ClientError):
                list_bucket(dataclasses.replace(credentials, **wrong))
        command_lines = b"".join(
            (Path("/proc") / str(item.pid) / "cmdline").read_bytes() for item in of_platform(settings.home)
        )
        assert b"versitygw" in command_lines and credentials.secret_key.encode() not in command_lines
        process.send_signal(signal.SIGKILL)
        process.wait(60)
        # versitygw must exit when its parent is killed, so that the next S3 server can bind the same address.
        eventually(lambda: not of_platform(settings.home))
        assert State.load(settings.home).phase == "stopped"
    with running("tiphys.local.s3", settings) as process:
        again = ready(settings.home)
        assert again.pid != state.pid
        body = credentials.client().get_object(Bucket="tiphys", Key="runs/one/report.html")["Body"].read()
        assert body == b"x" * 100_000
        process.terminate()
        assert process.wait(60) == 0
        assert State.load(settings.home).phase == "stopped"
        assert not of_platform(settings.home)


@pytest.fixture
def new_machine(tmp_path):
    """The environment of a machine without versitygw."""
    return {"PATH": "/usr/bin:/bin", "TIPHYS_CACHE": str(tmp_path / "cache")}


def test_a_new_machine_gets_moto_without_a_build(settings, new_machine, tmp_path):
    credentials = load_or_make(settings)
    with running("tiphys.local.s3", settings, **new_machine):
        assert ready(settings.home).note.startswith("moto, slower than versitygw")
        with pytest.raises(ClientError, match="InvalidAccessKeyId|403"):
            list_bucket(dataclasses.replace(credentials, access_key="wrong"))
        with pytest.raises(ClientError, match="plain file path"):
            credentials.client().put_object(Bucket="tiphys", Key="a/../../outside", Body=b"x")
    assert not (tmp_path / "cache").exists()


@pytest.mark.usefixtures("versitygw")
def test_moto_and_versitygw_read_what_the_other_stored_before_it_was_killed(settings, new_machine):
    stored = {}
    for turn, (kind, machine) in enumerate([("moto", new_machine), ("versitygw", {}), ("moto", new_machine)]):
        with running("tiphys.local.s3", settings, **machine) as process:
            assert ready(settings.home).kind == kind
            client = load_or_make(settings).client()
            new = {f"{turn}/in parts": os.urandom(9 << 20), f"{turn}/caf%C3%A9@é.json": b"{}"}
            for key, content in {**new, "gone/soon": b"x"}.items():
                client.upload_fileobj(io.BytesIO(content), "tiphys", key)
            client.delete_objects(Bucket="tiphys", Delete={"Objects": [{"Key": "gone/soon"}]})
            stored |= new
            assert stored == {
                item["Key"]: client.get_object(Bucket="tiphys", Key=item["Key"], IfMatch=item["ETag"])["Body"].read()
                for item in client.list_objects_v2(Bucket="tiphys")["Contents"]
            }
            with pytest.raises(ClientError, match="PreconditionFailed"):
                client.put_object(Bucket="tiphys", Key="0/in parts", Body=b"", IfNoneMatch="*")
            process.kill()
            process.wait(60)
            eventually(lambda: not of_platform(settings.home))


async def test_build_waits_for_low_load(monkeypatch):
    loads = [10_000.0, 10_000.0, 0.0]
    unread_at_build = []

    async def built():
        unread_at_build.append(len(loads))

    monkeypatch.setattr(os, "getloadavg", lambda: [loads.pop(0)])
    monkeypatch.setattr(build, "build", built)
    await build_when_idle(delay=0)
    assert unread_at_build == [0]


@pytest.mark.usefixtures("versitygw")
def test_address_in_use_is_reported_as_a_failure(settings: Settings, tmp_path: Path) -> None:
    other = dataclasses.replace(settings, home=tmp_path / "other")
    other.save()
    with running("tiphys.local.s3", settings):
        ready(settings.home)
        with running("tiphys.local.s3", other) as process:
            assert process.wait(30) == 1
        state = State.load(other.home)
        assert state.phase == "failed" and "address already in use" in state.message


def test_build_times_out_and_resumes_later(settings: Settings, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    started, resume = tmp_path / "started", tmp_path / "resume"
    program_on_path(tmp_path / "bin", "go", "go version go1.99 linux/amd64")
    with (tmp_path / "bin" / "go").open("a") as script:
        script.write(
            '[ "$1" = version ] && exit\n'
            f'[ -e "{resume}" ] || {{ mkdir -p "$GOCACHE"; touch "{started}"; sleep 1000; }}\n'
            '[ -e "$GOCACHE" ] || exit 1\n'
            'mkdir "$GOBIN"; touch "$GOBIN/versitygw"\n'
        )
    monkeypatch.setenv("PATH", f"{tmp_path / 'bin'}:/usr/bin:/bin")
    monkeypatch.setenv("TIPHYS_CACHE", str(tmp_path / "cache"))
    monkeypatch.setenv("TIPHYS_PLATFORM", str(settings.home))

    def time_out_while_compiling() -> bool:
        with pytest.raises(build.BuildFailed, match="more than 1 s"):
            asyncio.run(build.build(limit=1))
        return started.exists()  # On a slow machine, the time limit can expire before the compiler starts.

    eventually(time_out_while_compiling, "the compiler to start")
    resume.touch()
    eventually(lambda: not of_platform(settings.home))
    program = asyncio.run(build.build(limit=120))
    assert list(program.parent.iterdir()) == [program]
    clean(settings.home)


def test_credentials_are_published_to_an_api_server_that_starts_later(settings: Settings) -> None:
    async def published() -> dict[str, str]:
        async with Kube.from_home(settings.home) as kube:

            async def read() -> dict[str, str] | None:
                with suppress(ApiError):
                    await kube.get("configmaps", "artifact-repositories", "tiphys")
                    secret = await kube.get("secrets", "tiphys-s3", "tiphys")
                    return {key: base64.b64decode(value).decode() for key, value in secret["data"].items()}
                return None

            return await eventually_async(read, "the Secret to be published", interval=0.1)

    with running("tiphys.local.s3", settings):
        time.sleep(0.5)
        with running("tiphys.local.apiserver", settings):
            values = asyncio.run(published())
    credentials = load_or_make(settings)
    assert values["secretKey"] == credentials.secret_key
    assert (values["endpoint"], values["bucket"]) == (settings.s3_url, "tiphys")
    log = (settings.home / "tiphys.local.s3.log").read_text()
    assert credentials.secret_key not in log
    for line in log.splitlines():
        assert json.loads(line)["part"] == "s3"
