"""Tests that the local operator reads its accounts for each operation, as Oracle's operator does."""

import base64
from types import SimpleNamespace
from typing import Any

import pytest

from tiphys.local.api.errors import NotFound
from tiphys.local.operator.context import ClusterContext
from tiphys.local.process.pace import PACES


async def test_new_password_is_used_at_once_and_kept_if_the_secret_is_deleted() -> None:
    passwords = [None, "old", "new", None]

    async def get(_resource: str, name: str, _namespace: str) -> dict[str, Any]:
        if (password := passwords.pop(0)) is None:
            raise NotFound(404, "NotFound", name)
        values = {"clusterAdminUsername": "mysqladmin", "clusterAdminPassword": password}
        return {"data": {key: base64.b64encode(value.encode()).decode() for key, value in values.items()}}

    shared: Any = SimpleNamespace(kube=SimpleNamespace(get=get), pace=PACES["quick"], is_first_process=False)
    context = ClusterContext(shared, ("tiphys", "demo"))
    with pytest.raises(NotFound):
        await context.admin_account()
    assert [(await context.admin_account()).password for _ in range(3)] == ["old", "new", "new"]
