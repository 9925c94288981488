"""The built package includes the manifests, and pinned dependency versions agree everywhere."""

import subprocess
import sys
from pathlib import Path

import pytest

from tests.help import PROJECT
from tiphys.install import kind, kustomize, pack, upstream
from tiphys.local.s3 import build


@pytest.mark.variation
def test_built_package_includes_the_manifests(tmp_path: Path) -> None:
    info, lib = tmp_path / "info", tmp_path / "lib"
    info.mkdir()
    command = [
        sys.executable,
        "setup.py",
        "-q",
        "egg_info",
        "--egg-base",
        str(info),
        "build_py",
        "--build-lib",
        str(lib),
    ]
    subprocess.run(command, cwd=PROJECT, check=True, capture_output=True)
    script = "from tiphys.install import pack; print(len(pack.load(pack.InstallOptions(), 'x').objects), pack.folder())"
    output = subprocess.run([sys.executable, "-c", script], cwd=lib, capture_output=True, text=True, check=True).stdout
    count, folder = output.split()
    assert Path(folder) == lib / "tiphys" / "manifests"
    assert int(count) > 60


def test_pinned_versions_are_the_documented_ones() -> None:
    page = (PROJECT / "docs" / "install.md").read_text()
    commands = kind.commands(Path("kind.yaml"), Path("s3.env"), "image:1")
    for part in upstream.ALL:
        assert part.version in page, f"docs/install.md names another version of {part.name}"
        assert all(part.version in line for line in part.install_commands if "https://" in line)
        positions = [commands.index(line) for line in part.install_commands]
        waits = next(index for index, line in enumerate(commands) if f"-n {part.namespace} wait" in line)
        assert positions == sorted(positions) and positions[-1] < waits
    pinned = [upstream.parsed(part.version) for part in upstream.ALL]
    assert all(version and version >= part.oldest for version, part in zip(pinned, upstream.ALL, strict=True))


def test_trial_cluster_s3_is_pinned_confined_and_matches_the_instructions(tmp_path: Path) -> None:
    storage = pack.folder() / kind.S3 / "storage.yaml"
    assert f"kubectl apply -f {storage}" in kind.commands(Path("kind.yaml"), Path("s3.env"), None)
    objects = {item["kind"]: item for item in [*kustomize.read(storage), *kustomize.build(storage.parent)]}
    pod = objects["Deployment"]["spec"]["template"]["spec"]
    main, first = pod["containers"][0], pod["initContainers"][0]
    assert main["image"] == first["image"] == f"docker.io/versity/versitygw:v{build.VERSION}", (
        "the version must match the local platform's"
    )
    for container in (main, first):
        assert container["securityContext"]["readOnlyRootFilesystem"] and container["resources"]["requests"]
    address = f"http://{objects['Service']['metadata']['name']}.{objects['Namespace']['metadata']['name']}.svc"
    port = objects["Service"]["spec"]["ports"][0]["port"]
    assert f"--s3-endpoint {address}:{port} " in kind._NEXT
    bucket = first["command"][2].rpartition("/")[2]
    assert f"--s3-bucket {bucket} " in kind._NEXT and main["args"][-1] == first["command"][2].rpartition("/")[0]
    assert str(port) in main["args"][1] and main["args"][3] in kind._NEXT
    keys = tmp_path / "s3.env"
    (secret,) = (line for line in kind.commands(Path("kind.yaml"), keys, None) if "create secret" in line)
    assert secret.endswith(f"{main['envFrom'][0]['secretRef']['name']} --from-env-file={keys}")
