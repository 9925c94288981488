"""Finds signs of a failure in the servers' error logs.

Patterns match at the start of a message, because the rest can contain text from clients.
"""

import re
from collections.abc import Iterator, Sequence

from steps.cluster.state.facts.outage import DISK_FULL
from steps.orchestration.incident_analysis.error_log import Line
from steps.orchestration.incident_analysis.signs import Kind, Sign, within

APPLIER_ERROR = re.compile("The applier thread execution was aborted|Fatal error during execution on the Applier")
EXPELLED = re.compile("Member was expelled from the group")
NO_MAJORITY = re.compile("This server is not able to reach a majority of members in the group. This server will now")
REMOVED = re.compile("Members removed from the group: (.*)")
UNREACHABLE = re.compile(r"Member with address (\S+) has become unreachable")
ELECTED = re.compile(r"A new primary with address (\S+) was elected")
PRIMARY_LEFT = re.compile(r"Primary server with address (\S+) left the group")
SHUTDOWN = re.compile("Received SHUTDOWN from user (?!<)")
"""Matches the log message of a client's SHUTDOWN statement, which can appear long before the container exits."""
SWITCH = re.compile("Starting group operation local execution: Primary election change")
ONLINE = re.compile(r"(?:This server|The member with address (\S+)) was declared online")

LEFT = "it left the group"


def find(lines: Sequence[Line], pods: Sequence[str]) -> Iterator[Sign]:  # noqa: C901
    """Yield the signs of failure in the log messages of all servers.

    The server addresses in `lines` must already have been replaced by the pod names in `pods`.
    """
    unreachable: dict[str, Line] = {}
    for line in lines:
        proof = (str(line),)
        if DISK_FULL.match(line.text):
            yield Sign(Kind.DISK_FULL, line.pod, line.at, proof)
        elif APPLIER_ERROR.match(line.text):
            yield Sign(Kind.REPLICATION_ERROR, line.pod, line.at, proof)
        elif SHUTDOWN.match(line.text):
            yield Sign(Kind.SHUT_DOWN, line.pod, line.at, proof)
        elif SWITCH.match(line.text):
            yield Sign(Kind.PRIMARY_SWITCHED, "", line.at, proof)
        elif EXPELLED.match(line.text):
            yield Sign(Kind.EXPELLED, line.pod, line.at, proof)
        elif NO_MAJORITY.match(line.text):
            yield Sign(Kind.QUORUM_LOST, "", line.at, proof)
        elif found := UNREACHABLE.match(line.text):
            unreachable[found[1]] = line
        elif found := REMOVED.match(line.text):
            for member in found[1].split(", "):
                pod = member if member in pods else ""
                if (silent := unreachable.get(member)) and within(silent.at, line.at, 3600, 0):
                    yield Sign(Kind.EXPELLED, pod, silent.at, (str(silent), *proof))
                elif pod:
                    yield Sign(Kind.UNKNOWN, pod, line.at, proof, LEFT)
        elif found := re.match(r"Member with address (\S+) is reachable again|" + ONLINE.pattern, line.text):
            unreachable.pop(found[1] or found[2] or line.pod, None)
