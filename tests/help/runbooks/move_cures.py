"""Carries out the advice of a move as it is printed."""

import itertools
import os
import shlex
import subprocess
from contextlib import contextmanager

from steps.backups.loading.rows import Target
from steps.runbooks.migrate_in.rehearsal import Rehearsal
from tests.help.local.platform import own_subnet
from tests.help.mysql.group import ROOT, mysql_group
from tiphys.local.mysql import packages


def paste(server, script, login=ROOT):
    """Run a script with the program mysql, in one session."""
    mysql = packages.find()
    command = mysql.command("mysql", "-h", server.address, "-u", login.user, "--default-character-set=utf8mb4")
    environment = os.environ | dict(mysql.environment) | {"MYSQL_PWD": login.password}
    done = subprocess.run(command, input=script, env=environment, capture_output=True, text=True)
    assert done.returncode == 0, f"{done.stderr} in {script[:500]}"


def run_printed(manual, source, run_command):
    """Run the lines below the first one of a manual advice. Return False if it has none."""
    _, *lines = manual.splitlines()
    if lines and lines[0].startswith("kubectl "):
        for line in lines:
            run_command(shlex.split(line))
    elif lines:
        paste(source, "\n".join(lines))
    return bool(lines)


def rehearse_without_operator(monkeypatch, folder):
    """Give each rehearsal a new group of one, instead of a cluster that an operator would have to start."""
    numbers = itertools.count()

    @contextmanager
    def scratch_server(_):
        with mysql_group(folder / f"scratch-{next(numbers)}", [f"{own_subnet(61)}.8"]) as (server,):
            yield Target(server.address, ROOT)

    monkeypatch.setattr(Rehearsal, "_scratch_server", scratch_server)
