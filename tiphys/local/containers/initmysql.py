"""The `initmysql` init container, which creates a new member's data directory and never modifies existing data."""

import os
import shutil
import sys
from collections.abc import Sequence
from pathlib import Path

from steps.backups.dump_format.source_settings import INITIAL
from steps.clients.mysql.option_file import settings_of
from steps.core.termination import skip_collection_at_exit
from tiphys.local.containers.helper import log_event, options
from tiphys.local.mysql.installation import MySQL
from tiphys.local.mysql.packages import copy_data
from tiphys.local.mysql.versions import resolve


def prepare(data: Path, mysql: MySQL, settings: Sequence[str] = ()) -> bool:
    """Initialize the data directory `data` if it is empty. Return whether it was initialized.

    A template data directory is copied next to `data` and then renamed. Partial copies from interrupted attempts are
    removed first.
    """
    for leftover in data.parent.glob(f".{data.name}.part-*"):
        shutil.rmtree(leftover, ignore_errors=True)
    if data.is_dir() and any(data.iterdir()):
        return False
    copy_data(data, mysql, settings)
    return True


def initial_settings(folder: str) -> list[str]:
    """Return the options in `folder`'s ``*.cnf`` files that must be set at initialization, as ``name=value``."""
    files = sorted(Path(folder).glob("*.cnf")) if folder else []
    found = {name: value for file in files for name, value in settings_of(file.read_text()).items()}
    settings = [f"{name}={found[name]}" for name in INITIAL if found.get(name, "").isalnum()]
    # Omit settings that equal MySQL's defaults, so that the prebuilt data directory template can be used.
    # A non-default setting needs its own data directory template, which cannot be built in a read-only image.
    return [setting for setting in settings if setting not in ("innodb_page_size=16384", "lower_case_table_names=0")]


def main(argv: Sequence[str] | None = None) -> int:
    arguments = options("initmysql", argv, "data", "image")
    data = Path(arguments.data)
    settings = initial_settings(os.environ.get("MYSQL_CONFIG_FOLDER", ""))
    log_event("data folder", path=str(data), fresh=prepare(data, resolve(arguments.image).mysql, settings))
    return 0


if __name__ == "__main__":
    skip_collection_at_exit()
    sys.exit(main())
