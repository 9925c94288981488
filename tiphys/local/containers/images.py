"""Map the containers of Oracle's images to local programs: mysqld, mysqlrouter and the operator's helpers."""

import hashlib
import os
import shlex
import stat
import sys
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path
from tempfile import gettempdir
from typing import Any

from tiphys.local.containers.mycnf import Identity, compose
from tiphys.local.innodbcluster import names
from tiphys.local.innodbcluster.names import AWS_FOLDER
from tiphys.local.mysql.installation import MySQL, MySQLUnavailable
from tiphys.local.mysql.versions import FOLDER, folder, resolve, resolve_router
from tiphys.local.process.launch import Launch, LaunchError
from tiphys.local.process.settings import cache_folder

CACHE = "TIPHYS_CACHE"
CLIENTS = ("mysql", "mysqladmin", "mysqldump", "mysqlbinlog")

LIMIT = 107 - len("/mysql.sock")
"""Maximum length of a socket's directory path. unix(7) allows 108 bytes, including the terminating NUL."""


def launch(container: dict[str, Any], pod: dict[str, Any], mounts: dict[str, Path], home: Path | None) -> Launch:
    """Return the launch settings for a container that uses one of the MySQL images.

    If `home` is None, the container runs on a real cluster and its helpers use the pod's ServiceAccount.

    Raises:
        LaunchError: The tag's release series is not installed, or the container lacks a required mount.
    """
    image = str(container["image"]).rpartition(":")[0]
    if image == names.OPERATOR_IMAGE and (container.get("command") or [])[:1] == ["backup"]:
        return _helper("backup_run", pod, home, *container["command"][1:], str(_mount(mounts, container, AWS_FOLDER)))
    if image == names.OPERATOR_IMAGE:
        return _helper("sidecar", pod, home, str(_socket(_mount(mounts, container, "/var/run/mysqld"))))
    if image not in (names.ROUTER_IMAGE, names.SERVER_IMAGE):
        raise LaunchError(f"container {container['name']!r}: image {container['image']!r} is not supported")
    resolve_image = resolve_router if image == names.ROUTER_IMAGE else resolve
    try:
        chosen = resolve_image(str(container["image"]))
    except MySQLUnavailable as error:
        raise LaunchError(str(error), reason="ErrImagePull") from error
    if image == names.ROUTER_IMAGE:
        return replace(_helper("router_start", pod, home, str(container["image"])), note=chosen.note)
    data = _mount(mounts, container, "/var/lib/mysql")
    if any(item["name"] == "MYSQL_INITIALIZE_ONLY" for item in container.get("env") or []):
        init = _helper("initmysql", pod, home, str(data), str(container["image"]))
        return replace(init, env={**init.env, "MYSQL_CONFIG_FOLDER": str(mounts.get("/etc/my.cnf.d", ""))})
    return replace(_server(chosen.mysql, container, pod, mounts, home), note=chosen.note)


def _mount(mounts: Mapping[str, Path], container: Mapping[str, Any], path: str) -> Path:
    if path not in mounts:
        raise LaunchError(
            f"container {container['name']!r}: a volume must be mounted at {path}; current mounts: {sorted(mounts)}"
        )
    return mounts[path]


def _socket(run: Path) -> Path:
    return short_link(run) / "mysql.sock"


def _helper(module: str, pod: Mapping[str, Any], home: Path | None, *args: str) -> Launch:
    meta = pod["metadata"]
    home_option = ["--home", str(home)] if home else []
    arguments = [*home_option, "--namespace", meta["namespace"], "--pod", meta["name"], *args]
    # Pass the paths of the user's cache as environment variables, because a container has a different `HOME`.
    env = {CACHE: str(cache_folder()), FOLDER: str(folder())}
    return Launch([sys.executable, "-m", f"tiphys.local.containers.{module}", *arguments], env)


def _server(
    mysql: MySQL, container: Mapping[str, Any], pod: Mapping[str, Any], mounts: Mapping[str, Path], home: Path | None
) -> Launch:
    meta = pod["metadata"]
    ordinal = int(meta["name"].rpartition("-")[2])
    env = {item["name"]: str(item.get("value", "")) for item in container.get("env") or []}
    run = _mount(mounts, container, "/var/run/mysqld")
    identity = Identity(
        address=str(pod["status"]["podIP"]),
        server_id=int(env.get(names.BASE_SERVER_ID) or 1000) + ordinal,
        data=_mount(mounts, container, "/var/lib/mysql"),
        run=run,
        socket=_socket(run),
        pid_file=run / "mysqld.pid",
    )
    # Remove the previous mysqld's runtime files. The kubelet restarts a container only after its process has exited.
    # A stale socket lock file prevents mysqld from starting if another process has reused the PID in it.
    for leftover in ("mysql.sock", "mysql.sock.lock", "mysqld.pid"):
        (run / leftover).unlink(missing_ok=True)
    pod_folder = home / "pods" / meta["uid"] if home else Path(gettempdir())
    config = pod_folder / "my.cnf"
    config.write_text(mysql.option_defaults + compose(identity, mounts.get("/etc/my.cnf.d")))
    config.chmod(0o600)  # mysqld would ignore the option file if it were world-writable.
    extra = [argument for argument in (container.get("args") or [])[1:] if not argument.startswith("--user")]
    argv = mysql.command("mysqld", f"--defaults-file={config}", *mysql.server_options, *extra)
    env = {**mysql.environment, "MYSQL_UNIX_PORT": str(identity.socket)}
    if home:  # Add the MySQL clients to mysqld's PATH, because probes, hooks and exec commands inherit that PATH.
        write_clients(mysql, pod_folder / "bin")
        env["PATH"] = f"{pod_folder / 'bin'}:{Path(sys.executable).parent}:{os.environ.get('PATH', os.defpath)}"
    return Launch(argv, env)


def write_clients(mysql: MySQL, tools: Path) -> None:
    """Write a wrapper script for each MySQL client into the directory `tools`.

    The wrappers are needed because the unpacked Debian binaries must be run with Debian's dynamic loader.
    """
    tools.mkdir(exist_ok=True, mode=0o755)
    for client in CLIENTS:
        try:
            command = mysql.command(client)
        except MySQLUnavailable:
            continue
        settings = [f"{key}={value}" for key, value in mysql.environment.items()]
        script = tools / client
        script.write_text(f'#!/bin/sh\nexec {shlex.join(["env", *settings, *command])} "$@"\n')
        script.chmod(0o755)


def _base() -> Path:
    # Avoid XDG_RUNTIME_DIR, because it is cleared at logout while the servers may still be running.
    return Path(f"/tmp/tiphys-{os.geteuid()}")


def short_link(folder: Path) -> Path:
    """Return a path to `folder` within a Unix socket's 107 characters: either `folder` or a symlink to it.

    The symlinks are created in a directory private to this user. Dangling symlinks are removed as a side effect.

    Raises:
        PermissionError: The symlink directory is not private to this user.
    """
    if len(os.fsencode(folder)) <= LIMIT:
        return folder
    base = _base()
    base.mkdir(mode=0o700, exist_ok=True)
    status = base.lstat()
    if status.st_uid != os.geteuid() or not stat.S_ISDIR(status.st_mode) or status.st_mode & 0o077:
        raise PermissionError(
            f"{base} must be a directory that only the current user can access. Remove it and try again"
        )
    for other in base.iterdir():
        if other.is_symlink() and not other.exists():
            other.unlink(missing_ok=True)
    link = base / hashlib.sha256(str(folder).encode()).hexdigest()[:12]
    if not link.is_symlink() or os.readlink(link) != str(folder):
        temporary = base / f"{link.name}.{os.getpid()}"
        temporary.unlink(missing_ok=True)
        temporary.symlink_to(folder)
        temporary.replace(link)
    return link
