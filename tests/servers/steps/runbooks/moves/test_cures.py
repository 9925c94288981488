"""Moves troublesome sources by following the printed advice, and then runs their applications' statements."""

import re
from contextlib import contextmanager

import mysql.connector
import pytest

from steps.clients.mysql.connection import query
from steps.cluster.model.config.stored import EXTRA_KEY
from steps.core.errors import Refused
from tests.help.local.apiserver import object_of
from tests.help.mysql.moving_shop import restart, sql
from tests.help.runbooks.move_cases import CASES
from tests.help.runbooks.move_cures import paste, rehearse_without_operator, run_printed
from tests.help.runbooks.moves import both_sides, compare, follow, migrate, switch
from tests.help.suite.selection import soak_but

pytestmark = [pytest.mark.variation, pytest.mark.both_versions]


@contextmanager
def sides_of(case, folder, bucket, monkeypatch):
    with both_sides(folder, bucket, version="8.0.33") as sides:
        settings = sides.source.folder / "my.cnf"
        settings.write_text(f"{settings.read_text()}{case.options.format(folder=folder)}\n")
        with monkeypatch.context() as patch:
            patch.setenv("TZ", case.system_zone)
            restart(sides.source)
        paste(sides.source, case.script)
        rehearse_without_operator(monkeypatch, folder)
        sides.kube.create("configmaps", object_of("ConfigMap", "demo-initconf", data={EXTRA_KEY: "[mysqld]\n"}))
        yield sides


class Person:
    """Repeats a run until it is not refused, and does what each refusal advises."""

    def __init__(self, sides, case):
        self.sides, self.by_hand, self.read = sides, case.by_hand, []

    def insist(self, step, **parameters):
        for _ in range(3):
            try:
                summary = step(**parameters).summary
            except Refused as refused:
                self.read.append(str(refused))
                assert refused.advice, refused
                self.carry_out(refused.advice, str(refused))
            else:
                self.read.append(" ".join(summary.split()))
                return
        pytest.fail(f"The advice leads in a circle: {self.read}")

    def carry_out(self, entries, refusal):
        is_left_to_person = False
        for entry in entries:
            if entry.runbook:
                follow(entry)
            elif not run_printed(entry.manual, self.sides.source, self.exec_in_pod):
                is_left_to_person = True
        if is_left_to_person:
            assert self.by_hand, refusal
            paste(self.sides.source, self.by_hand)
            self.by_hand = ""

    def exec_in_pod(self, words):
        assert words[:3] == ["kubectl", "exec", "demo-0"]
        paste(self.sides.target, words[-1])


def result_on_source(case, source):
    """Use the socket, which is the only way for an account on localhost."""
    login = {"user": case.login.user, "password": case.login.password * (case.login.user != "root")}
    with mysql.connector.connect(unix_socket=str(source.folder / "s"), use_pure=True, **login) as connection:
        return [query(connection, statement) for statement in case.application][-1]


def positions(sides):
    return [sql(each, "SHOW BINARY LOGS") for each in (sides.source, sides.target)]


@pytest.mark.parametrize(
    "name",
    soak_but(
        ["unfit-tables", "accounts-tied-to-hosts", "rejected-definitions", "removed-function", "system-time-zone"],
        CASES,
    ),
)
def test_advice_completes_the_move_and_the_application_works(name, tmp_path, bucket, monkeypatch):
    case = CASES[name]
    with sides_of(case, tmp_path, bucket, monkeypatch) as sides:
        person, before = Person(sides, case), positions(sides)
        try:
            first = migrate(dry_run=True, rehearse=True, **case.parameters).summary
        except Refused as refused:
            first = f"{refused} {refused.outputs.summary}"
        assert positions(sides) == before and not sides.move
        version = tuple(map(int, re.findall(r"\d+", sql(sides.target, "SELECT @@version")[0][0])))
        for pattern in case.named if version >= case.only_from else ():
            assert re.search(pattern, " ".join(first.split())), first

        person.insist(migrate, rehearse=True, **case.parameters)
        person.insist(compare)
        expected = result_on_source(case, sides.source)
        report = " ".join(switch().summary.split())

        assert expected and sql(sides.target, *case.application, login=case.login) == expected
        for pattern in case.reported:
            assert re.search(pattern, report), report
