"""Find an available S3 server program and build the command that runs it."""

import importlib.util
import os
import re
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Mapping
from dataclasses import dataclass
from importlib.metadata import PackageNotFoundError, version
from pathlib import Path

from tiphys.local.process.settings import PLATFORM_VARIABLE, Settings
from tiphys.local.s3.build import VERSION, built_program
from tiphys.local.s3.credentials import REGION, Credentials


@dataclass(frozen=True)
class Program:
    """An installed S3 server program.

    Attributes:
        kind: ``versitygw`` or ``moto``.
        origin: Source of the program: ``path``, ``cache`` or ``python``.
        path: Path of the executable. For moto, this is the Python interpreter.
    """

    kind: str
    version: str
    origin: str
    path: Path


def find_versitygw() -> Program | None:
    """Return versitygw from PATH or from the build cache, or None if it is in neither."""
    if path := shutil.which("versitygw"):
        return Program("versitygw", _version(path), "path", Path(path))
    if built_program().exists():
        return Program("versitygw", VERSION, "cache", built_program())
    return None


def _version(path: str) -> str:
    try:
        output = subprocess.run([path, "--version"], capture_output=True, text=True, timeout=10).stdout
    except OSError, subprocess.TimeoutExpired:
        return "unknown"
    match = re.search(r"Version\s*:\s*(\S+)", output)
    return match[1] if match else "unknown"


def find_moto() -> Program | None:
    """Return the moto server if it is installed in this Python environment."""
    if not all(importlib.util.find_spec(module) for module in ("moto", "flask", "flask_cors")):
        return None
    try:
        return Program("moto", version("moto"), "python", Path(sys.executable))
    except PackageNotFoundError:
        return None


def command(program: Program, settings: Settings) -> list[str]:
    """Return the command line that starts `program`. It never contains credentials."""
    address = f"{settings.s3_host}:{settings.s3_port}"
    folder = settings.home / "s3"
    folder.mkdir(parents=True, exist_ok=True, mode=0o700)
    if program.kind == "moto":
        module = "tiphys.local.s3.moto_folder"
        return [str(program.path), "-m", module, settings.s3_host, str(settings.s3_port), str(folder)]
    arguments = [str(program.path), "--port", address, "--region", REGION, "--quiet", "--keep-alive", "posix"]
    if not keeps_attributes(folder):
        sidecar = settings.home / "s3.metadata"
        sidecar.mkdir(exist_ok=True, mode=0o700)
        arguments += ["--sidecar", str(sidecar)]
    return [*arguments, str(folder)]


def environment(program: Program, credentials: Credentials, home: Path) -> Mapping[str, str]:
    """Return a minimal environment for the S3 server, so that the caller's variables cannot change its behavior."""
    variables = {name: os.environ[name] for name in ("PATH", "HOME", "LANG") if name in os.environ}
    variables[PLATFORM_VARIABLE] = str(home)
    variables["ROOT_ACCESS_KEY"] = credentials.access_key
    if program.kind == "versitygw":
        variables["ROOT_SECRET_KEY"] = credentials.secret_key
    else:
        # Disable CORS, so that web pages in the user's browser cannot access this server.
        variables["MOTO_DISABLE_GLOBAL_CORS"] = "true"
    return variables


def keeps_attributes(folder: Path) -> bool:
    """Return whether the file system of `folder` supports extended attributes, which versitygw uses for metadata."""
    with tempfile.NamedTemporaryFile(dir=folder.parent) as file:
        try:
            os.setxattr(file.name, "user.tiphys", b"1")
        except OSError:
            return False
    return True
