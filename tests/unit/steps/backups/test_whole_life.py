"""Drives the catalog, pruning, the status and recovery planning through three years of a cluster's life."""

import re
import sys
from datetime import timedelta

import pytest
from hypothesis import settings
from hypothesis import strategies as st
from hypothesis.stateful import (
    RuleBasedStateMachine,
    initialize,
    invariant,
    precondition,
    rule,
    run_state_machine_as_test,
)

from steps.backups.binlogs.recovery_plan import RecoveryTarget, UncertainTime
from steps.cluster.health.finding import CRITICAL, OK
from tests.help.backups.keys import new_key
from tests.help.backups.life import KINDS, START, Life

DAY = timedelta(days=1)
LIFETIME = 3 * 365 * DAY
RULES = ("defaults", "max-count=1", "max-age-days=35", "keep-last=2 keep-daily=0 keep-weekly=0 keep-monthly=0")
LONGEST_RETENTION = 8
"""A number of backups, at least a month apart, of which none of the rules keeps the first."""
SCHEDULES = st.sampled_from([kind for kind in KINDS if kind != "include"])


class WholeLife(RuleBasedStateMachine):
    def __init__(self):
        super().__init__()
        self.life = Life()
        self.released = set()
        self.last_of_deleted = []

    @initialize(kind=SCHEDULES, rules=st.sampled_from(RULES), is_encrypted=st.booleans())
    def install(self, kind, rules, is_encrypted):
        self.change_settings(kind, rules)
        self.life.set_keys([new_key()] if is_encrypted else [])
        self.life.back_up(kind)

    @rule(kind=SCHEDULES, rules=st.sampled_from(RULES))
    def change_settings(self, kind, rules):
        self.kind = kind
        self.life.rules = rules

    @rule(days=st.sampled_from([1, 7, 31]), count=st.integers(1, 3))
    def run_schedule(self, days, count):
        life = self.life
        for _ in range(count):
            life.commit(after=days * DAY)
            life.back_up(self.kind)
            if life.rules == "max-age-days=35":
                self.released |= {each.name for each in self.last_of_deleted if life.now - each.time > 35 * DAY}
            life.prune()

    @rule(kind=st.sampled_from(list(KINDS)), is_interrupted=st.booleans())
    def back_up_by_hand(self, kind, is_interrupted):
        self.life.store_backup(kind, is_interrupted=is_interrupted)
        self.life.commit()

    @rule(verdict=st.sampled_from(["PASS", "FAIL"]))
    def verify(self, verdict):
        newest = self.life.stored_backups()[-1]
        if newest.group == self.life.archive.group:
            self.life.verify(newest, verdict)

    @rule(previous=st.sampled_from([0, 1, 9]))
    def change_key(self, previous):
        self.life.set_keys([new_key(), *self.life.keys[:previous]])
        self.life.commit()

    @rule(kind=SCHEDULES)
    def back_up_with_a_key_that_is_withdrawn(self, kind):
        """The Secret is corrected before the archiver has seen the wrong key."""
        keys = self.life.keys
        self.life.set_keys([new_key()])
        self.life.store_backup(kind)
        self.life.set_keys(keys)
        self.life.commit()

    @precondition(lambda self: self.life.keys[1:])
    @rule()
    def lose_previous_key(self):
        current, _, *older = self.life.keys
        self.life.set_keys([current, *older])

    @rule(days=st.sampled_from([30, -30, 2000]))
    def jump_clock(self, days):
        self.life.commit(clock_error=days * DAY)
        self.life.commit()

    @rule()
    def recreate_cluster(self):
        self.last_of_deleted += self._good_backups()[-1:]
        self.life.create_cluster()

    @rule()
    def follow_advice(self):
        for finding in self.life.findings():
            if any(each.runbook == "backup" for each in finding.advice):
                self.life.back_up(self.kind)
            actions = "\n".join(each.manual for each in finding.advice)
            for command in re.finditer(r"^tiphys backups release (\S+).*", actions, re.MULTILINE):
                self.life.run(command[0])
                self.released.add(command[1])

    def _good_backups(self):
        """Return the backups of the current cluster on which binlogs can be replayed."""
        own = [each for each in self.life.stored_backups() if each.group == self.life.archive.group]
        whole = [each for each in own if each.kind != "include"]
        return [each for each in whole if not each.has_failed and not (each.base and each.base.has_failed)]

    def _has_keys(self, *stored):
        """Unencrypted data is usable only in an installation without a key."""
        return all(each.key in (self.life.keys or [""]) for each in stored)

    @invariant()
    def recoverable_times_can_be_recovered(self):
        for begin, end in self.life.recoverable_periods():
            assert end <= self.life.now, "a future time is called recoverable"
            for time in sorted({begin, begin + (end - begin) / 2, end}):
                self._recover(time)

    def _recover(self, time):
        life = self.life
        group = [each.group for each in life.commits if each.time <= time][-1]
        commits = [each for each in life.commits if each.group == group]
        try:
            plan = life.plan(RecoveryTarget(until=time))
        except UncertainTime as error:
            assert any(each.is_misdated for each in commits), error
            return
        backup = life.backups[plan.backup.name]
        recovered = backup.gtids | plan.gtids
        wrong = [each for each in commits if recovered.contains(each.gtids) != (each.time <= time)]
        assert not wrong, f"a recovery to {time} has the wrong transactions"
        replayed = [each for each in commits if plan.gtids.contains(each.gtids)]
        assert self._has_keys(backup, *replayed), f"a recovery to {time} needs a lost key"
        files = [f"backups/{each.name}/rows" for each in (backup, backup.base) if each]
        assert {*files, *(each.file for each in replayed)} <= life.objects.keys()

    @invariant()
    def unrecoverable_data_is_a_finding(self):
        life = self.life
        problems = {each.check: each.severity for each in life.findings() if each.severity != OK}
        backups = self._good_backups()
        if not backups:
            assert {"binlog backup", "binlog gap"} & problems.keys(), "the lack of a backup is not reported"
        elif not self._has_keys(backups[-1], *(each for each in life.commits if each.time > backups[-1].time)):
            assert problems.get("backup-key") == CRITICAL, "a lost key is not reported"
        else:
            plan = life.plan(RecoveryTarget())
            assert self._has_keys(life.backups[plan.backup.name]), "the latest recovery needs a lost key"
            assert life.backups[plan.backup.name].gtids | plan.gtids == life.archive.last.known
            assert self._has_keys(*backups) or "older-keys" in problems

    @invariant()
    def deleted_clusters_keep_a_backup(self):
        stored = {each.name for each in self.life.stored_backups()}
        needed = {each.name for each in self.last_of_deleted} - self.released
        assert needed <= stored, "the last backup of a deleted cluster was pruned"

    def teardown(self):
        """Follow the advice for the rest of the three years. Nothing from before that may hold binlogs."""
        with self.life as life:
            is_cut_short = not life.backups or sys.exception()
            if is_cut_short:
                return
            self.change_settings("dump", life.rules)
            earlier = set(life.objects)
            days = max((START + LIFETIME - life.now).days // (LONGEST_RETENTION + 2), 45)
            for _ in range(LONGEST_RETENTION + 2):
                self.run_schedule(days, 1)
                self.deleted_clusters_keep_a_backup()
                life.verify(life.stored_backups()[-1], "PASS")
                self.follow_advice()
            self.recoverable_times_can_be_recovered()
            data = {key for key in life.objects if re.search("^backups/|/files/|/pieces/", key)}
            assert not data & earlier, "the bucket keeps old data although the advice was followed"


@pytest.mark.slow
@pytest.mark.timeout(1200)
def test_whole_life():
    run_state_machine_as_test(WholeLife, settings=settings(max_examples=15, stateful_step_count=15))


@pytest.mark.soak
@pytest.mark.timeout(3600)
def test_many_lives():
    run_state_machine_as_test(WholeLife, settings=settings(max_examples=300, stateful_step_count=40))
