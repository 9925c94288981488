"""The fields of ``tiphys.json`` with the ID of the installation that has written it.

`owner` has only the first part of the ID, because a mirror of 0.10.0 at a second site stops if that field changes.
"""

from collections.abc import Mapping
from typing import Any

from steps.clients.kube.installation import ca_part, is_whole


def owner_fields(installation: str) -> dict[str, str]:
    if is_whole(installation):
        return {"owner": ca_part(installation), "installation": installation}
    return {"owner": installation} if installation else {}


def parse_owner(document: Mapping[str, Any]) -> str:
    return str(document.get("installation") or document.get("owner") or "")
