"""Creates a local kind cluster with pinned versions of all Tiphys dependencies (``make cluster``).

It runs the same install commands that `tiphys doctor` suggests. It has not been run against Docker, which the Tiphys
build environment lacks.
"""

import argparse
import secrets
import shlex
import shutil
import subprocess
import sys
import tempfile
from importlib.metadata import version
from pathlib import Path

from tiphys.install import images, pack, upstream

NAME = "tiphys"
S3 = "s3-local"
"""Namespace of the S3 server in manifests/s3-local."""
ACCESS_KEY = "tiphys"
NODES = 3
WAIT = "300s"
_CONFIG = "kind: Cluster\napiVersion: kind.x-k8s.io/v1alpha4\nnodes:\n  - role: control-plane\n"
_NEXT = f"""
The cluster and its S3 server are ready. Next:
  export AWS_ACCESS_KEY_ID={ACCESS_KEY}
  export AWS_SECRET_ACCESS_KEY=$(kubectl -n {S3} get secret s3 -o jsonpath='{{.data.ROOT_SECRET_KEY}}' | base64 -d)
  tiphys install --step-image {images.STEP} \\
    --s3-bucket tiphys --s3-endpoint http://s3.{S3}.svc:7070 --s3-region us-east-1
To delete the cluster: kind delete cluster --name {NAME}"""
APPARMOR_PROFILE = Path("/etc/apparmor.d/usr.sbin.mysqld")
"""The profile of the host's MySQL also confines the servers in kind's nodes (kubernetes-sigs/kind#1179)."""
_NEEDED = {
    "docker": "https://docs.docker.com/engine/install/",
    "kind": "https://kind.sigs.k8s.io/docs/user/quick-start/#installation",
    "kubectl": "https://kubernetes.io/docs/tasks/tools/",
}


def commands(config: Path, keys: Path, image: str | None) -> list[str]:
    """Return the commands that create the cluster, in order.

    Args:
        config: The kind configuration file.
        keys: Environment file with the S3 server's keys.
        image: Step image to build and load onto the nodes, or None outside a checkout.
    """
    lines = [f"kind create cluster --name {NAME} --config {shlex.quote(str(config))} --wait {WAIT}"]
    if image:
        # `kind load` cannot read an image to which Docker has added an attestation (kubernetes-sigs/kind#3795).
        lines.append(f"env BUILDX_NO_DEFAULT_ATTESTATIONS=1 docker build -f images/step/Dockerfile -t {image} .")
        lines.append(f"kind load docker-image --name {NAME} {image}")
    for part in upstream.ALL:
        lines += part.install_commands
    lines.append(f"kubectl apply -f {shlex.quote(str(pack.folder() / S3 / 'storage.yaml'))}")
    lines.append(f"kubectl apply -k {shlex.quote(str(pack.folder() / S3))}")
    lines.append(f"kubectl -n {S3} create secret generic s3 --from-env-file={shlex.quote(str(keys))}")
    for namespace in (*(part.namespace for part in upstream.ALL), S3):
        lines.append(f"kubectl -n {namespace} wait --for=condition=Available deployment --all --timeout={WAIT}")
    return lines


def main() -> None:
    """Create the cluster, or with --print, only print the commands."""
    parser = argparse.ArgumentParser(prog="make cluster", description=__doc__)
    parser.add_argument(
        "--print", action="store_true", dest="only_print", help="print the commands without running them"
    )
    only_print = parser.parse_args().only_print
    if APPARMOR_PROFILE.exists():
        cure = f"sudo apparmor_parser -R {APPARMOR_PROFILE}"
        print(f"Warning: an AppArmor profile may keep MySQL from starting. To unload it, run: {cure}", file=sys.stderr)
    image = f"{images.STEP}:{version('tiphys')}"
    with tempfile.TemporaryDirectory() as folder:
        config = Path(folder) / "kind.yaml"
        config.write_text(_CONFIG + "  - role: worker\n" * NODES)
        keys = Path(folder) / "s3.env"
        keys.touch(0o600)
        keys.write_text(f"ROOT_ACCESS_KEY={ACCESS_KEY}\nROOT_SECRET_KEY={secrets.token_urlsafe(24)}\n")
        command_lines = commands(config, keys, image if Path("images/step/Dockerfile").is_file() else None)
        if only_print:
            print("\n".join(command_lines))
            return
        if missing := [name for name in _NEEDED if not shutil.which(name)]:
            programs = ", ".join(f"{name} ({_NEEDED[name]})" for name in missing)
            sys.exit(
                f"make cluster needs {programs}. Without Docker, use `make demo`, which runs on the local platform"
            )
        for command in command_lines:
            print(f"+ {command}", flush=True)
            if subprocess.run(shlex.split(command)).returncode:
                sys.exit(f"failed: {command}. To start over: kind delete cluster --name {NAME}")
    print(_NEXT)


if __name__ == "__main__":
    main()
