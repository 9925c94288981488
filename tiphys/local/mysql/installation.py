"""Describe a MySQL installation, either found on PATH or unpacked into a directory."""

import os
import re
import shutil
import subprocess
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path

OLDEST = (8, 4)
"""The oldest MySQL version that the runbooks support."""

PLUGINS = ("group_replication.so", "mysql_clone.so")
"""Server plugins that a Group Replication member needs."""

CONDA_DEFAULTS = "[mysqld]\ncharacter_set_server=utf8mb4\n"
"""conda-forge compiles MySQL with utf8mb3 as the default character set."""


class MySQLUnavailable(Exception):
    """No usable MySQL installation was found. The message says what was checked and what to do."""


@dataclass(frozen=True)
class MySQL:
    """An installation of MySQL Server, MySQL Router and the client.

    Attributes:
        version: Server version, such as ``9.7.4``.
        origin: ``path`` (programs on PATH), ``debian`` or ``conda-forge`` (unpacked packages), or ``versions`` (a
            binary distribution).
        basedir: Value for mysqld's ``--basedir`` option.
        share_dir: Directory of the server's messages and character sets (``--lc-messages-dir``).
        router_plugin_dir: Value for Router's ``plugin_folder`` option, or None if Router's default is correct.
        environment: Additional environment variables that the programs need.
        launcher: Prefix for every command line (the dynamic loader and its library path), if one is needed.
        programs: Directories to search for executables.
        option_defaults: Start of an option file that gives this build the defaults of Oracle's.
    """

    version: str
    origin: str
    basedir: Path
    plugin_dir: Path
    share_dir: Path
    router_plugin_dir: Path | None
    environment: Mapping[str, str] = field(default_factory=dict)
    launcher: tuple[str, ...] = ()
    programs: tuple[Path, ...] = ()
    option_defaults: str = ""

    def command(self, program: str, *args: str) -> list[str]:
        """Return the command line that runs `program`, such as ``mysqld`` or ``mysqlrouter``, with `args`.

        Raises:
            MySQLUnavailable: This installation does not include the program.
        """
        for folder in self.programs:
            if os.access(folder / program, os.X_OK):
                return [*self.launcher, str(folder / program), *args]
        folders = ", ".join(map(str, self.programs))
        raise MySQLUnavailable(f"{program} was not found in MySQL {self.version} ({self.origin}); searched {folders}")

    @property
    def has_router(self) -> bool:
        return any(os.access(folder / "mysqlrouter", os.X_OK) for folder in self.programs)

    @property
    def server_options(self) -> list[str]:
        """Options that mysqld needs to find its own files. They must come after ``--no-defaults``."""
        options = [
            f"--basedir={self.basedir}",
            f"--plugin-dir={self.plugin_dir}",
            f"--lc-messages-dir={self.share_dir}",
            "--secure-file-priv=",
        ]
        return [*options, "--user=root"] if os.geteuid() == 0 else options


def parse_version(text: str) -> tuple[int, ...]:
    """Parse the version from the ``--version`` output of a MySQL program.

    Raises:
        ValueError: The output contains no version or comes from MariaDB.
    """
    if "mariadb" in text.lower():
        raise ValueError("it is MariaDB")
    found = re.search(r"\bVer\s+(\d+)\.(\d+)\.(\d+)", text)
    if not found:
        raise ValueError(f"its --version output contains no version: {text.strip()[:100]!r}")
    return tuple(map(int, found.groups()))


def _program_version(path: str) -> tuple[int, ...]:
    try:
        completed = subprocess.run([path, "--version"], capture_output=True, text=True, timeout=30)
    except (OSError, subprocess.TimeoutExpired) as error:
        raise ValueError(f"it failed to run: {error}") from error
    if completed.returncode:
        raise ValueError(f"it failed to run: {(completed.stderr or completed.stdout).strip()[:200]}")
    return parse_version(completed.stdout)


def on_path() -> MySQL:
    """Return the MySQL installation on PATH.

    Raises:
        MySQLUnavailable: A program or plugin is missing, or the version is too old.
    """
    paths = {program: shutil.which(program) for program in ("mysqld", "mysqlrouter")}
    missing = [program for program, path in paths.items() if not path]
    if missing:
        raise MySQLUnavailable(f"{' and '.join(missing)} not found on PATH")
    for path in paths.values():
        assert path
        try:
            version = _program_version(path)
        except ValueError as error:
            raise MySQLUnavailable(f"{path} cannot be used: {error}") from error
        if version < OLDEST:
            oldest = ".".join(map(str, OLDEST))
            raise MySQLUnavailable(
                f"{path} is version {'.'.join(map(str, version))}, but {oldest} or later is required"
            )
    server = str(paths["mysqld"])
    variables = _server_variables(server)
    plugins = Path(variables.get("plugin-dir", "/usr/lib/mysql/plugin"))
    missing_plugins = [plugin for plugin in PLUGINS if not (plugins / plugin).exists()]
    if missing_plugins:
        raise MySQLUnavailable(f"{server} is missing required plugins in {plugins}: {', '.join(missing_plugins)}")
    folders = dict.fromkeys(Path(str(path)).parent for path in paths.values())
    other_folders = (Path(folder) for folder in os.get_exec_path() if folder)
    return MySQL(
        version=".".join(map(str, _program_version(server))),
        origin="path",
        basedir=Path(variables.get("basedir", "/usr")),
        plugin_dir=plugins,
        share_dir=Path(variables.get("lc-messages-dir", "/usr/share/mysql")),
        router_plugin_dir=None,
        programs=tuple(dict.fromkeys([*folders, *other_folders])),
    )


def _server_variables(server: str) -> dict[str, str]:
    """Return the compiled-in defaults of `server`, parsed from its ``--verbose --help`` output."""
    user = ["--user=root"] if os.geteuid() == 0 else []
    completed = subprocess.run(
        [server, "--no-defaults", *user, "--verbose", "--help"], capture_output=True, text=True, timeout=60
    )
    table = completed.stdout.partition("\n----")[2]
    rows = (line.split(maxsplit=1) for line in table.splitlines())
    return {row[0]: row[1].strip() for row in rows if len(row) == 2}


def distribution(root: Path, origin: str) -> MySQL:
    """Return the MySQL installation in `root`, a binary distribution or conda prefix named after its version."""
    is_conda = (root / "share/mysql").is_dir()
    return MySQL(
        version=root.name,
        origin=origin,
        basedir=root,
        plugin_dir=root / "lib/plugin",
        share_dir=root / ("share/mysql" if is_conda else "share"),
        router_plugin_dir=None,
        programs=(root / "bin", root / "sbin"),
        option_defaults=CONDA_DEFAULTS if is_conda else "",
    )


def unpacked(root: Path, version: str) -> MySQL:
    """Return the MySQL installation in `root`, a directory of unpacked Debian packages."""
    loaders = sorted((root / "usr" / "lib").glob("*-linux-gnu*/ld-linux*.so.*"))
    if not loaders:
        raise MySQLUnavailable(f"{root} has no dynamic loader; remove {root.parent} and try again")
    library = loaders[0].parent
    libraries = [library, root / "usr/lib/mysql/private", *sorted(library.glob("mysqlrouter*/private"))]
    libraries += [folder for folder in (root / "usr/lib/mysql-router", library / "mysql-router")]
    search = ":".join(str(folder) for folder in libraries if folder.is_dir())
    plugins = sorted(root.glob("usr/lib/**/routing.so"))
    return MySQL(
        version=version,
        origin="debian",
        basedir=root / "usr",
        plugin_dir=root / "usr/lib/mysql/plugin",
        share_dir=root / "usr/share/mysql",
        router_plugin_dir=plugins[0].parent if plugins else None,
        environment={"OPENSSL_MODULES": str(library / "ossl-modules")},
        launcher=(str(loaders[0]), "--library-path", search),
        programs=(root / "usr/sbin", root / "usr/bin"),
    )
