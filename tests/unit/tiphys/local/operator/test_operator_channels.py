"""The local operator refuses servers with unknown replication channels, as Oracle's operator was observed to do."""

from tests.help.local.operator import member, outside
from tiphys.local.operator.channels import ChannelRefusals

CLEAN, WITH_CHANNEL = member(0, outside(0)), member(0, outside(0, channels=("tiphys_recovery",)))


def pod(version):
    return {"metadata": {"resourceVersion": version}}


def test_a_server_without_a_channel_is_not_refused():
    assert ChannelRefusals().reason(CLEAN, pod("1")) == ""


def test_a_refusal_lasts_until_the_channel_is_gone_and_the_pod_has_changed():
    refusals = ChannelRefusals()
    assert "tiphys_recovery" in refusals.reason(WITH_CHANNEL, pod("1"))
    assert refusals.reason(WITH_CHANNEL, pod("2"))
    assert refusals.reason(CLEAN, pod("2"))
    assert not refusals.reason(CLEAN, pod("3"))
