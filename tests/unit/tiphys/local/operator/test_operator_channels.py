"""The local operator refuses servers with unknown replication channels, as Oracle's operator was observed to do."""

from tests.help.local.operator import member, outside
from tiphys.local.operator.channels import RETRY_SECONDS, ChannelRefusals

CLEAN, WITH_CHANNEL = member(0, outside(0)), member(0, outside(0, channels=("tiphys_recovery",)))


def test_a_server_without_a_channel_is_not_refused():
    assert ChannelRefusals().reason(CLEAN) == ""


def test_a_refusal_lasts_until_the_next_attempt_finds_no_channel():
    time = [0.0]
    refusals = ChannelRefusals(lambda: time[0])
    assert "tiphys_recovery" in refusals.reason(WITH_CHANNEL)
    time[0] += RETRY_SECONDS
    assert refusals.reason(WITH_CHANNEL)
    assert refusals.reason(CLEAN)
    time[0] += RETRY_SECONDS
    assert not refusals.reason(CLEAN)
