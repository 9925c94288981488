"""A copy of a MySQL installation with a keyring, for tests of encrypted logs and tables."""

import json
import shutil
from dataclasses import replace


def with_keyring(mysql, folder):
    """Return a copy of a MySQL installation with a keyring enabled.

    A copy is needed because the keyring's manifest file must be in the same folder as `mysqld`.
    """
    programs = folder / "bin"
    programs.mkdir()
    shutil.copy(mysql.command("mysqld")[-1], programs)
    (folder / "lib").symlink_to(mysql.basedir / "lib")  # A relocatable build finds its libraries in ../lib.
    shutil.copytree(mysql.plugin_dir, folder / "plugins")
    (programs / "mysqld.my").write_text(json.dumps({"components": "file://component_keyring_file"}))
    settings = {"path": str(folder / "keys"), "read_only": False}
    (folder / "plugins" / "component_keyring_file.cnf").write_text(json.dumps(settings))
    return replace(mysql, programs=(programs, *mysql.programs), plugin_dir=folder / "plugins")
