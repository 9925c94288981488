"""Tests of garbage collection for dependent objects and for objects in deleted namespaces."""

from typing import Any

import pytest
from kubernetes import client
from kubernetes.client.rest import ApiException

from tests.help.local.apiserver import ApiServer, config_map
from tests.help.local.official_client import NAMESPACE
from tests.help.local.official_client import core as core  # Imported as a pytest fixture.
from tests.help.waiting import eventually
from tiphys.local.api.registry import by_plural
from tiphys.local.apiserver.lifecycle import copy_of
from tiphys.local.apiserver.store import Store


def create(
    core: client.CoreV1Api, name: str, *owners: Any, finalizers: tuple[str, ...] = (), block: bool = True
) -> Any:
    obj = config_map(name, NAMESPACE)
    obj["metadata"] |= {
        "finalizers": list(finalizers),
        "ownerReferences": [reference(owner, block) for owner in owners],
    }
    return core.create_namespaced_config_map(NAMESPACE, obj)


def reference(owner: Any, block: bool = True) -> dict[str, Any]:
    meta = owner.metadata
    return {
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "name": meta.name,
        "uid": meta.uid,
        "blockOwnerDeletion": block,
    }


def names(core: client.CoreV1Api) -> set[str]:
    return {item.metadata.name for item in core.list_namespaced_config_map(NAMESPACE).items}


def test_dependents_are_deleted_with_their_last_owner(core: client.CoreV1Api) -> None:
    first, second = create(core, "one"), create(core, "two")
    create(core, "both", first, second)
    grandchild_of = create(core, "child", first)
    create(core, "grandchild", grandchild_of)
    create(core, "stranger")
    core.delete_namespaced_config_map("one", NAMESPACE)
    eventually(lambda: names(core) == {"two", "both", "stranger"})
    eventually(lambda: len(core.read_namespaced_config_map("both", NAMESPACE).metadata.owner_references) == 1)
    core.delete_namespaced_config_map("two", NAMESPACE)
    eventually(lambda: names(core) == {"stranger"})


def test_object_with_a_deleted_owner_is_collected(core: client.CoreV1Api) -> None:
    deleted = create(core, "gone")
    core.delete_namespaced_config_map("gone", NAMESPACE)
    create(core, "late", deleted)
    eventually(lambda: "late" not in names(core))


def test_object_with_an_owner_of_unknown_kind_is_kept(core: client.CoreV1Api) -> None:
    obj = config_map("foreign", NAMESPACE)
    owner = {"apiVersion": "example.com/v1", "kind": "Thing", "name": "t", "uid": "u"}
    obj["metadata"]["ownerReferences"] = [owner]
    core.create_namespaced_config_map(NAMESPACE, obj)
    create(core, "probe", create(core, "p"))
    core.delete_namespaced_config_map("p", NAMESPACE)
    eventually(lambda: "probe" not in names(core))
    assert "foreign" in names(core)


def test_orphan_deletion_keeps_dependents_and_removes_owner_references(core: client.CoreV1Api) -> None:
    create(core, "child", create(core, "owner"))
    core.delete_namespaced_config_map("owner", NAMESPACE, propagation_policy="Orphan")
    eventually(lambda: names(core) == {"child"})
    assert core.read_namespaced_config_map("child", NAMESPACE).metadata.owner_references is None


def test_foreground_deletion_waits_for_blocking_dependents(core: client.CoreV1Api) -> None:
    owner = create(core, "owner")
    create(core, "held", owner, finalizers=("x.dev/hold",))
    create(core, "plain", owner)
    core.delete_namespaced_config_map("owner", NAMESPACE, propagation_policy="Foreground")
    eventually(lambda: names(core) == {"owner", "held"})
    assert core.read_namespaced_config_map("owner", NAMESPACE).metadata.finalizers == ["foregroundDeletion"]
    core.patch_namespaced_config_map("held", NAMESPACE, {"metadata": {"finalizers": None}})
    eventually(lambda: names(core) == set())


def test_deleting_a_namespace_deletes_its_objects(core: client.CoreV1Api) -> None:
    core.create_namespace({"metadata": {"name": "room"}})
    core.create_namespaced_config_map("room", config_map("a", "room"))
    held = config_map("held", "room")
    held["metadata"]["finalizers"] = ["x.dev/hold"]
    core.create_namespaced_config_map("room", held)
    core.delete_namespace("room")
    assert core.read_namespace("room").status.phase == "Terminating"
    with pytest.raises(ApiException, match="because it is being terminated"):
        core.create_namespaced_config_map("room", config_map("late", "room"))
    eventually(lambda: len(core.list_namespaced_config_map("room").items) == 1)
    core.patch_namespaced_config_map("held", "room", {"metadata": {"finalizers": None}})

    def deleted() -> bool:
        return "room" not in {item.metadata.name for item in core.list_namespace().items}

    eventually(deleted)
    with pytest.raises(ApiException, match="may not be deleted"):
        core.delete_namespace("default")


def test_dependents_left_by_a_crash_are_collected_at_startup(api: ApiServer, core: client.CoreV1Api) -> None:
    create(core, "child", create(core, "owner"))
    api.stop()
    # Simulate a crash after the owner is deleted but before its dependent is deleted.
    store = Store(api.home / "apiserver.db")
    kind = by_plural("configmaps")
    record = store.get(kind, NAMESPACE, "owner")
    assert record
    store.remove(kind, copy_of(record))
    store.close()
    api.start()
    eventually(lambda: names(core) == set())
