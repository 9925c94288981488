"""The tools that Tiphys is compared with: mysqldump and mysql, and MySQL Shell if it is on the PATH."""

from __future__ import annotations

import os
import shutil
import subprocess
from collections.abc import Callable
from pathlib import Path
from typing import IO, NamedTuple

from steps.clients.mysql.connection import SERVER_PORT, Credentials, query, session
from tiphys.local.mysql import packages

SCHEMA = "employees"
SHELL = shutil.which("mysqlsh")


class Tool(NamedTuple):
    """A tool that dumps the sample schema to a path and loads that dump into a server."""

    dump: Callable[[str, Credentials, Path], None]
    load: Callable[[str, Credentials, Path], None]


def _client(program: str, host: str, login: Credentials, *words: str, **streams: IO[bytes]) -> None:
    mysql = packages.find()
    command = mysql.command(program, "--no-defaults", "-h", host, "-u", login.user, *words)
    subprocess.run(command, env={**os.environ, **mysql.environment, "MYSQL_PWD": login.password}, check=True, **streams)


def _dump_with_mysqldump(host: str, login: Credentials, path: Path) -> None:
    with path.open("wb") as file:
        _client("mysqldump", host, login, "--single-transaction", "--set-gtid-purged=OFF", "-B", SCHEMA, stdout=file)


def _load_with_mysql(host: str, login: Credentials, path: Path) -> None:
    with path.open("rb") as file:
        _client("mysql", host, login, stdin=file)


def _shell(host: str, login: Credentials, code: str) -> None:
    options = ["--no-defaults", f"--uri=mysql://{login.user}@{host}:{SERVER_PORT}", "--passwords-from-stdin"]
    command = ["mysqlsh", *options, "--save-passwords=never", "--py", "-e", code]
    subprocess.run(command, input=f"{login.password}\n", text=True, stdout=subprocess.DEVNULL, check=True)


def _dump_with_shell(host: str, login: Credentials, path: Path) -> None:
    _shell(host, login, f"util.dump_schemas([{SCHEMA!r}], {str(path)!r})")


def _load_with_shell(host: str, login: Credentials, path: Path) -> None:
    with session(host, SERVER_PORT, login) as connection:
        query(connection, "SET GLOBAL local_infile = ON")
    _shell(host, login, f"util.load_dump({str(path)!r}, {{'resetProgress': True}})")


TOOLS = {"mysql": Tool(_dump_with_mysqldump, _load_with_mysql)}
if SHELL:
    TOOLS["mysqlsh"] = Tool(_dump_with_shell, _load_with_shell)
