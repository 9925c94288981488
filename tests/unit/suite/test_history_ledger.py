"""The oracle of the generated histories excuses only what the user has agreed to."""

import pytest

from tests.scenarios.histories.bucket import Dump
from tests.scenarios.histories.ledger import Fault, Ledger, Observation

NOTHING = Observation()


def running(*values, uid="first", **seen):
    return Observation(clusters={"a": uid}, rows={"a": set(values)}, **seen)


def stopped(*values):
    return Observation(rows={"a": set(values)})


def finish(ledger, *observations):
    for seen in observations:
        ledger.finish_move(seen)
        ledger.check_rows(seen)
        ledger.check_masks(seen)


def with_row(*, ttl=False, marked=frozenset()):
    ledger = Ledger()
    if ttl:
        ledger.request_ttl("a")
    finish(ledger, running(marked=marked))
    _, value = ledger.new_row("a")
    ledger.acknowledge_row("a", value)
    finish(ledger, running(value))
    return ledger, value


def test_row_must_be_on_a_volume_or_in_a_dump():
    ledger, value = with_row()
    finish(ledger, stopped(value), Observation(dumps=(Dump("last", "a", frozenset([value])),)))
    with pytest.raises(Fault, match=value):
        finish(ledger, NOTHING)


def test_temporary_cluster_may_lose_its_rows():
    ledger, _ = with_row(ttl=True)
    finish(ledger, NOTHING)


def test_ttl_does_not_make_an_existing_cluster_temporary():
    ledger, value = with_row()
    ledger.request_ttl("a")
    with pytest.raises(Fault):
        finish(ledger, running(value), NOTHING)


def test_label_protects_the_earlier_rows_of_a_temporary_cluster():
    ledger, value = with_row(ttl=True)
    ledger.make_permanent("a")
    with pytest.raises(Fault):
        finish(ledger, running(value), NOTHING)


def test_permanent_cluster_protects_the_rows_on_a_temporary_volume():
    ledger, value = with_row(ttl=True)
    finish(ledger, stopped(value), running(value, uid="second"), stopped(value))
    with pytest.raises(Fault):
        finish(ledger, NOTHING)


def test_accepted_loss_lasts_until_a_killed_deletion_is_finished():
    ledger, value = with_row()
    ledger.accept_loss("a")
    finish(ledger, stopped(value), NOTHING)


def test_accepted_loss_ends_if_the_cluster_survives():
    ledger, value = with_row()
    ledger.accept_loss("a")
    with pytest.raises(Fault):
        finish(ledger, running(value), NOTHING)


def test_dropping_a_copy_excuses_nothing():
    ledger, value = with_row()
    ledger.drop_rows("b", {value})
    with pytest.raises(Fault):
        finish(ledger, running())


def test_replacement_may_drop_only_the_rows_of_a_masked_cluster():
    masked, _ = with_row(marked=frozenset("a"))
    masked.request_replacement("a")
    finish(masked, running())
    unmasked, _ = with_row()
    unmasked.request_replacement("a")
    with pytest.raises(Fault):
        finish(unmasked, running(marked=frozenset("a")))


def test_successor_of_a_masked_cluster_is_masked_without_a_mark():
    ledger, value = with_row(marked=frozenset("a"))
    dumps = (Dump("last", "a", frozenset([value])),)
    finish(ledger, Observation(dumps=dumps))
    ledger.acknowledge_restore("a", "last", has_mask=False, is_new=True)
    with pytest.raises(Fault, match="has an original"):
        finish(ledger, running(uid="second", dumps=dumps, originals={"a": {"planted-original-0009"}}))


def test_removed_password_may_work_only_on_an_earlier_copy():
    ledger = Ledger()
    ledger.acknowledge_removal("a", "secret", spared={"b"})
    seen = Observation(rows={"a": set(), "b": set(), "c": set()})
    ledger.check_passwords(seen, lambda cluster, _: cluster == "b")
    with pytest.raises(Fault, match="works on c"):
        ledger.check_passwords(seen, lambda cluster, _: cluster == "c")
