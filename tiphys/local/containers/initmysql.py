"""Init container `initmysql`: gives a new member its data folder; one that holds data is never touched."""

from __future__ import annotations

import os
import shutil
import sys
from collections.abc import Sequence
from pathlib import Path

from steps.dumps.source_settings import INITIAL
from steps.mysql.option_file import settings_of
from tiphys.local.containers.helper import log_event, options
from tiphys.local.mysql.installation import MySQL
from tiphys.local.mysql.packages import copy_data
from tiphys.local.mysql.versions import resolve


def prepare(data: Path, mysql: MySQL, settings: Sequence[str] = ()) -> bool:
    """Fill `data` with the files of a fresh server of `mysql` if it is empty; return whether it was.

    The copy appears whole or not at all, so data of an attempt that was killed can only lie beside it.
    """
    for leftover in data.parent.glob(f".{data.name}.part-*"):
        shutil.rmtree(leftover, ignore_errors=True)
    if data.is_dir() and any(data.iterdir()):
        return False
    copy_data(data, mysql, settings)
    return True


def initial_settings(folder: str) -> list[str]:
    """Return the settings in a folder of option files that a data folder must be made with, as ``name=value``."""
    files = sorted(Path(folder).glob("*.cnf")) if folder else []
    found = {name: value for file in files for name, value in settings_of(file.read_text()).items()}
    return [f"{name}={found[name]}" for name in INITIAL if found.get(name, "").isalnum()]


def main(argv: Sequence[str] | None = None) -> int:
    """Run the init container."""
    arguments = options("initmysql", argv, "data", "image")
    data = Path(arguments.data)
    settings = initial_settings(os.environ.get("MYSQL_CONFIG_FOLDER", ""))
    log_event("data folder", path=str(data), fresh=prepare(data, resolve(arguments.image).mysql, settings))
    return 0


if __name__ == "__main__":
    sys.exit(main())
