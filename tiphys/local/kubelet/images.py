"""Map container image names to local programs. The local platform does not pull images from a registry."""

import os
import sys
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from tiphys.local.kubelet.environment import expand
from tiphys.local.process.launch import Launch, LaunchError
from tiphys.local.process.settings import Settings, step_program
lazy from tiphys.local.containers import images

STEP = "/tiphys/step:"
MYSQL = "container-registry.oracle.com/mysql/community-"
WEBAPP = "/tiphys/webapp:"
HOST = "localhost/host:1"

KNOWN = (f"*{STEP}*", MYSQL + "server:*", MYSQL + "router:*", MYSQL + "operator:*", f"*{WEBAPP}*", HOST)


class UnknownImage(LaunchError):
    """The local platform has no program that corresponds to the image."""

    def __init__(self, image: str) -> None:
        super().__init__(
            f"image {image!r} is not supported on the local platform; supported images: {', '.join(KNOWN)}",
            reason="ErrImagePull",
        )


def base_environment(
    pod: Mapping[str, Any], container_id: str, home: Path, root: Path, id_variable: str
) -> dict[str, str]:
    """Return the environment variables that every container gets, regardless of its image.

    Args:
        root: The pod's root directory. It is also used as HOME, so that programs do not read the user's configuration.
        id_variable: Name of the variable to set to `container_id`.
    """
    return {
        "PATH": f"{Path(sys.executable).parent}:{os.environ.get('PATH', os.defpath)}",
        "HOME": str(root),
        "LANG": "C.UTF-8",
        "HOSTNAME": pod["metadata"]["name"],
        "TIPHYS_PLATFORM": str(home),
        "TIPHYS_ROOT": str(root),
        id_variable: container_id,
    }


def launch(
    container: Mapping[str, Any],
    pod: Mapping[str, Any],
    mounts: Mapping[str, Path],
    home: Path,
    env: Mapping[str, str],
) -> Launch:
    """Return the launch settings for `container`, based on its image.

    Args:
        pod: The Pod object, with ``status.podIP`` set.
        mounts: Local directory for each mount path.
        env: The resolved environment variables from the container's spec.

    Raises:
        UnknownImage: The image does not match any pattern in `KNOWN`.
        LaunchError: The image's program is unavailable or cannot run this spec.
    """
    image = container.get("image", "")
    resolved = {
        **container,
        "command": [expand(argument, env) for argument in container.get("command") or []],
        "args": [expand(argument, env) for argument in container.get("args") or []],
        "env": [{"name": name, "value": value} for name, value in env.items()],
    }
    if STEP in image:
        return _step(resolved, pod, home)
    if WEBAPP in image:
        return Launch([sys.executable, "-m", "tiphys.local.containers.webapp", *resolved["command"], *resolved["args"]])
    if image == HOST:
        if not resolved["command"] + resolved["args"]:
            raise LaunchError(
                f"container {container['name']!r} must specify a command, because image {HOST} has no default command"
            )
        return Launch(resolved["command"] + resolved["args"])
    if image.startswith(MYSQL):
        return images.launch(resolved, dict(pod), dict(mounts), home)
    raise UnknownImage(image)


def _step(container: Mapping[str, Any], pod: Mapping[str, Any], home: Path) -> Launch:
    root = home / "pods" / pod["metadata"]["uid"] / "root"
    folders = {"STEP_OUTPUTS": root / "tmp/outputs", "STEP_INPUTS": root / "tmp/inputs", "TMPDIR": root / "tmp"}
    for folder in folders.values():
        folder.mkdir(parents=True, exist_ok=True)
    termination_log = root / "dev/termination-log"
    termination_log.parent.mkdir(exist_ok=True)
    termination_log.write_text("")
    argv = [*(container["command"] or ["step"]), *container["args"]]
    if argv[0] == "step":
        argv[0] = step_program()
    env = {name: str(folder) for name, folder in folders.items()} | {
        "KUBECONFIG": str(Settings.load(home).kubeconfig),
        "KUBERNETES_NAMESPACE": pod["metadata"]["namespace"],
        "POD_NAME": pod["metadata"]["name"],
        "STEP_TERMINATION_LOG": str(termination_log),
    }
    return Launch(argv, env)
