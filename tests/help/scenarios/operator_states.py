"""Compares a cluster's state with the state in which Oracle's operator 26.10 was seen to leave it."""

import json
import os
import statistics

from steps.clients.kube.pods import is_ready, name_of
from steps.cluster.model.operator.names import METADATA
from steps.cluster.operations.creation.old_server import OldServer
from steps.cluster.state.operator.sidecar import is_configured, setup_failures
from steps.core.errors import Temporary
from steps.core.polling import poll
from tests.help import PROJECT

RECORDINGS = PROJECT / "tests/data/operator-states"
SETTLE_SECONDS = 240
RECORD = "TIPHYS_RECORD_OPERATOR"
"""Environment variable that replaces the recordings if it is 1. Set it only for `make e2e`."""
RECORD_SECONDS = 60
SERVER = {
    "has metadata": f"SELECT COUNT(*) FROM information_schema.schemata WHERE schema_name = '{METADATA}'",
    "super_read_only": "SELECT @@super_read_only",
    "persisted super_read_only": (
        "SELECT MAX(variable_value) FROM performance_schema.persisted_variables WHERE variable_name = 'super_read_only'"
    ),
    "member state": (
        "SELECT MAX(member_state) FROM performance_schema.replication_group_members WHERE member_id = @@server_uuid"
    ),
    "sessions of root from mysqlsh": (
        "SELECT COUNT(*) FROM performance_schema.processlist JOIN performance_schema.session_connect_attrs"
        " ON processlist_id = id WHERE user = 'root' AND attr_name = 'program_name' AND attr_value = 'mysqlsh'"
    ),
}


def read_state(kube, cluster):
    """Return facts that do not depend on names or times. The servers are in the order of their ordinals."""
    resource = kube.cluster(cluster)
    return {
        "has createTime": resource.is_initialized,
        "ready Routers": sum(map(is_ready, kube.routers(cluster))),
        "servers": [_read_server(kube, pod) for pod in sorted(kube.servers(cluster), key=name_of)],
    }


def _read_server(kube, pod):
    try:
        rows = OldServer(kube, name_of(pod), "").run(*SERVER.values())
    except Temporary:
        return "no response"
    failures = setup_failures(kube, [pod], exits=1)
    return {
        **{name: value for name, (value,) in zip(SERVER, rows, strict=True)},
        "configured": is_configured(pod),
        "error of the sidecar": failures[0].error_number if failures else None,
    }


def _settled_state(kube, cluster):
    """Return the most frequent state of a minute."""
    states = [json.dumps(read_state(kube, cluster), indent=2) for _ in poll(RECORD_SECONDS, interval=5)]
    return statistics.mode(states) + "\n"


def assert_state_as_recorded(kube, cluster, situation):
    file = RECORDINGS / f"{situation}.json"
    if os.environ.get(RECORD) == "1":
        file.write_text(_settled_state(kube, cluster))
    recorded = json.loads(file.read_text())
    for _ in poll(SETTLE_SECONDS, interval=2):
        if (state := read_state(kube, cluster)) == recorded:
            return
    raise AssertionError(f"The state differs from the recording {situation}:\n{json.dumps(state, indent=2)}")
