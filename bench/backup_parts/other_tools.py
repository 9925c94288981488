"""The tools that Tiphys is compared with: mysqldump and mysql, and MySQL Shell and mydumper if on the PATH."""

import os
import shutil
import subprocess
import tempfile
from collections.abc import Callable
from pathlib import Path
from typing import IO, NamedTuple

from steps.clients.mysql.connection import SERVER_PORT, Credentials, query, session
from tiphys.local.mysql import packages

SCHEMA = "employees"
SHELL = shutil.which("mysqlsh")
MYDUMPER_SETTINGS = """
[mydumper]
set-names=utf8mb4,utf8mb4
default-character-set=utf8mb4,utf8mb4
[mydumper_session_variables]
character_set_results=NULL
explain_format=TRADITIONAL
[myloader_session_variables]
unique_checks=0
foreign_key_checks=0
sql_log_bin=1
"""
"""The recommended settings of mydumper 1.0, with binary logging and the EXPLAIN format that it can read."""


class Tool(NamedTuple):
    """A tool that dumps the sample schema to a path and loads that dump into a server."""

    dump: Callable[[str, Credentials, Path], None]
    load: Callable[[str, Credentials, Path], None]


def client(program: str, host: str, login: Credentials, *words: str, **streams: IO[bytes] | bytes) -> None:
    mysql = packages.find()
    command = mysql.command(program, "--no-defaults", "-h", host, "-u", login.user, *words)
    subprocess.run(command, env={**os.environ, **mysql.environment, "MYSQL_PWD": login.password}, check=True, **streams)


def _dump_with_mysqldump(host: str, login: Credentials, path: Path) -> None:
    with path.open("wb") as file:
        client("mysqldump", host, login, "--single-transaction", "--set-gtid-purged=OFF", "-B", SCHEMA, stdout=file)


def _load_with_mysql(host: str, login: Credentials, path: Path) -> None:
    with path.open("rb") as file:
        client("mysql", host, login, stdin=file)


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


def _mydumper(program: str, host: str, login: Credentials, *words: str) -> None:
    with session(host, SERVER_PORT, login) as connection:
        version = ".".join(map(str, connection.server_version))
    with tempfile.NamedTemporaryFile("w") as settings:
        settings.write(f"[client]\nhost={host}\nuser={login.user}\npassword={login.password}\n{MYDUMPER_SETTINGS}")
        settings.flush()
        options = [f"--defaults-file={settings.name}", f"--server-version=mysql-{version}", "--ssl", "--threads=4"]
        subprocess.run([program, *options, "--verbose=1", *words], stdout=subprocess.DEVNULL, check=True)


def _dump_with_mydumper(host: str, login: Credentials, path: Path) -> None:
    _mydumper("mydumper", host, login, f"--database={SCHEMA}", "--compress=ZSTD", f"--outputdir={path}")


def _load_with_myloader(host: str, login: Credentials, path: Path) -> None:
    _mydumper("myloader", host, login, f"--directory={path}")


TOOLS = {"mysql": Tool(_dump_with_mysqldump, _load_with_mysql)}
if SHELL:
    TOOLS["mysqlsh"] = Tool(_dump_with_shell, _load_with_shell)
if shutil.which("mydumper") and shutil.which("myloader"):
    TOOLS["mydumper"] = Tool(_dump_with_mydumper, _load_with_myloader)
