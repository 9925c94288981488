"""The work that a run of `end-sessions` names."""

import re
from dataclasses import dataclass

from steps.cluster.health.stalls.names import MAX_NAMES, Kill, fingerprint
from steps.cluster.state.activity.model import Session
from steps.core.errors import BadParameters

_NAME = re.compile(r"(?P<ordinal>[0-9]{1,2}):(?P<id>[1-9][0-9]{0,9})(?::(?P<fingerprint>[0-9a-f]{8}))?")


@dataclass(frozen=True)
class Named:
    """One entry of the parameter `sessions` or `statements`. Only a dry run may lack the fingerprint."""

    kill: Kill
    pod: str
    id: int
    fingerprint: str

    def __str__(self) -> str:
        return f"{self.pod}:{self.id}:{self.fingerprint}".rstrip(":")

    def matches(self, session: Session, server_run: str) -> bool:
        if self.kill is Kill.QUERY and not session.statement_id:
            return False
        return self.fingerprint in ("", fingerprint(session, server_run, self.kill))


def parse_names(cluster: str, kill: Kill, text: str | None) -> list[Named]:
    """Parse a parameter, in which a member is a pod name or an ordinal."""
    names = []
    for word in (text or "").lower().replace(",", " ").split():
        found = _NAME.fullmatch(word.removeprefix(f"{cluster}-"))
        if not found:
            raise BadParameters(
                f"{kill}: {word!r:.70} does not name a session of {cluster}. Write the member and the session's ID, "
                f"such as {cluster}-0:57. `tiphys sessions` lists them."
            )
        names.append(Named(kill, f"{cluster}-{int(found['ordinal'])}", int(found["id"]), found["fingerprint"] or ""))
    if len(names) > MAX_NAMES:
        raise BadParameters(f"{kill} has {len(names)} entries. One run takes at most {MAX_NAMES}.")
    return list(dict.fromkeys(names))
