"""Finds out whether the loops over rows and binlog events are compiled. Without a C compiler, setup.py skips that."""

import threading
from functools import cache
from importlib.machinery import ExtensionFileLoader
from importlib.util import find_spec

lazy from steps.core.log import log

MODULES = (
    "steps.backups.dump_format.row_parser",
    "steps.backups.dumping.json_paths",
    "steps.clients.mysql.binlog.event_loops",
    "steps.core.byte_map",
)
SLOWNESS = "This installation of Tiphys is not compiled, so it reads binlogs and rows at least 20 times more slowly."
REMEDY = "Install a C compiler and Python's header files, and then install Tiphys again."
PATIENCE_SECONDS = 3.0


def is_compiled() -> bool:
    """Return whether all of `MODULES` are compiled. They are not imported."""
    specs = map(find_spec, MODULES)
    return all(spec and isinstance(spec.loader, ExtensionFileLoader) for spec in specs)


@cache
def warn_if_slow() -> None:
    """Warn once if the loops are not compiled, and this program still runs after `PATIENCE_SECONDS`."""
    if not is_compiled():
        timer = threading.Timer(PATIENCE_SECONDS, lambda: log("warning-given", message=f"{SLOWNESS} {REMEDY}"))
        timer.daemon = True
        timer.start()
