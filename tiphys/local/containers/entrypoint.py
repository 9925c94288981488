"""The entry point of the image that runs all InnoDBCluster containers on a real Kubernetes cluster.

Run it as ``python -m tiphys.local.containers.entrypoint ROLE``. The local kubelet selects a program by image name. On a
real cluster, all containers share this image, so `ROLE` selects the program instead (see `images.launch`).
"""

import os
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path

from tiphys.local.containers.images import launch
from tiphys.local.innodbcluster import names
from tiphys.local.innodbcluster.names import AWS_FOLDER, POD
from tiphys.local.mysql.versions import default_version
from tiphys.local.process.launch import Launch

IMAGES = {
    "initmysql": names.SERVER_IMAGE,
    "server": names.SERVER_IMAGE,
    "router": names.ROUTER_IMAGE,
    "sidecar": names.OPERATOR_IMAGE,
    "backup": names.OPERATOR_IMAGE,
}
"""Maps each container role to the Oracle image that it replaces."""

FOLDERS = {
    # Put MySQL's data directory below the mount point, which cannot be replaced atomically and may contain files.
    "/var/lib/mysql": Path("/var/lib/mysql/data"),
    "/var/run/mysqld": Path("/var/run/mysqld"),
    "/etc/my.cnf.d": Path("/etc/my.cnf.d"),
    AWS_FOLDER: Path(AWS_FOLDER),
}
"""Maps each volume mount path to the directory that the container's program uses for that volume."""


class UnknownRole(Exception):
    """The container's role is unknown, or a required environment variable is missing."""


def launch_of(argv: Sequence[str], environ: Mapping[str, str], version: str) -> Launch:
    """Return the launch settings for a container role.

    Args:
        argv: The role, followed by the container's arguments.
        version: The MySQL version in this image.

    Raises:
        UnknownRole: The role is unknown, or the variables that identify the pod are not set.
        LaunchError: A program or mount that the role needs is missing.
    """
    role, args = (argv[0] if argv else ""), list(argv[1:])
    if role not in IMAGES:
        raise UnknownRole(f"unknown role {role!r}; valid roles: operator, {', '.join(sorted(IMAGES))}")
    if missing := [name for name in POD if not environ.get(name)]:
        raise UnknownRole(
            f"role {role} requires {', '.join(missing)} to be set from the pod's fields, as in the pods that the "
            "operator creates"
        )
    container = {
        "name": role,
        "image": f"{IMAGES[role]}:{version}",
        "command": [role, *args] if role == "backup" else [],
        "args": args,
        "env": [{"name": name, "value": value} for name, value in environ.items()],
    }
    pod: dict[str, dict[str, str]] = {"metadata": {}, "status": {}}
    for name, path in POD.items():
        part, _, key = path.partition(".")
        pod[part][key] = environ[name]
    return launch(container, pod, FOLDERS, None)


def main(argv: Sequence[str] | None = None) -> int:
    arguments = list(sys.argv[1:] if argv is None else argv)
    if arguments == ["operator"]:
        os.execv(sys.executable, [sys.executable, "-m", "tiphys.local.operator.in_cluster"])
    try:
        program_launch = launch_of(arguments, os.environ, default_version())
    except UnknownRole as error:
        print(f"Error: {error}", file=sys.stderr)
        return 2
    program = str(program_launch.argv[0])
    os.execvpe(program, list(program_launch.argv), {**os.environ, "TIPHYS_ROOT": "/", **program_launch.env})


if __name__ == "__main__":
    sys.exit(main())
