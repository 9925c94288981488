"""Tests of the API server's patch functions, and of server-side apply and its conflicts."""

from typing import Any

import pytest

from tiphys.local.api.errors import ApiError
from tiphys.local.api.registry import by_plural
from tiphys.local.apiserver.apply import fields_of, from_fields_v1, server_side_apply, to_fields_v1
from tiphys.local.apiserver.patches import JSON, MERGE, STRATEGIC, patched, strategic_merge
from tiphys.merge_patch import merge

PODS, CLUSTERS = by_plural("pods"), by_plural("innodbclusters")
POD: dict[str, Any] = {
    "metadata": {"name": "a", "finalizers": ["one"], "ownerReferences": [{"uid": "u1", "name": "o"}]},
    "spec": {
        "containers": [
            {"name": "x", "image": "x:1", "env": [{"name": "A", "value": "1"}], "ports": [{"containerPort": 1}]},
            {"name": "y", "image": "y:1", "volumeMounts": [{"mountPath": "/a", "name": "v"}]},
        ],
        "tolerations": [{"key": "k"}],
        "volumes": [{"name": "v", "emptyDir": {}}],
    },
    "status": {"conditions": [{"type": "Ready", "status": "False"}, {"type": "Other", "status": "True"}]},
}


@pytest.mark.parametrize(
    ("target", "patch", "result"),
    [  # These are the examples from RFC 7396, appendix A.
        ({"a": "b"}, {"a": "c"}, {"a": "c"}),
        ({"a": "b"}, {"b": "c"}, {"a": "b", "b": "c"}),
        ({"a": "b"}, {"a": None}, {}),
        ({"a": "b", "b": "c"}, {"a": None}, {"b": "c"}),
        ({"a": ["b"]}, {"a": "c"}, {"a": "c"}),
        ({"a": "c"}, {"a": ["b"]}, {"a": ["b"]}),
        ({"a": {"b": "c"}}, {"a": {"b": "d", "c": None}}, {"a": {"b": "d"}}),
        ({"a": [{"b": "c"}]}, {"a": [1]}, {"a": [1]}),
        ({"e": None}, {"a": 1}, {"e": None, "a": 1}),
        ({"a": "foo"}, {"a": {"bb": {"ccc": None}}}, {"a": {"bb": {}}}),
    ],
)
def test_merge_patch_matches_rfc_7396(target: Any, patch: Any, result: Any) -> None:
    assert merge(target, patch) == result


def test_strategic_merge_merges_lists_by_their_merge_key() -> None:
    patch = {
        "metadata": {"finalizers": ["two"], "ownerReferences": [{"uid": "u2", "name": "p"}]},
        "spec": {
            "containers": [
                {
                    "name": "x",
                    "image": "x:2",
                    "env": [{"name": "B", "value": "2"}, {"name": "A", "$patch": "delete"}],
                    "ports": [{"containerPort": 2}],
                },
                {"name": "z", "image": "z:1"},
            ],
            "tolerations": [{"key": "l"}],
            "volumes": [{"name": "v", "emptyDir": None, "configMap": {"name": "c"}}],
        },
        "status": {"conditions": [{"type": "Ready", "status": "True"}]},
    }
    before = repr(POD)
    result = strategic_merge(POD, patch)
    assert repr(POD) == before
    assert result["metadata"]["finalizers"] == ["one", "two"]
    assert [owner["uid"] for owner in result["metadata"]["ownerReferences"]] == ["u1", "u2"]
    x, y, z = result["spec"]["containers"]
    assert x == {
        "name": "x",
        "image": "x:2",
        "env": [{"name": "B", "value": "2"}],
        "ports": [{"containerPort": 1}, {"containerPort": 2}],
    }
    assert y == POD["spec"]["containers"][1] and z["image"] == "z:1"
    assert result["spec"]["tolerations"] == [{"key": "l"}]
    assert result["spec"]["volumes"] == [{"name": "v", "configMap": {"name": "c"}}]
    assert result["status"]["conditions"] == [
        {"type": "Ready", "status": "True"},
        {"type": "Other", "status": "True"},
    ]


@pytest.mark.parametrize(
    ("patch", "names"),
    [
        ({"containers": [{"name": "x", "$patch": "delete"}]}, ["y"]),
        ({"containers": [{"name": "n"}, {"$patch": "replace"}]}, ["n"]),
        ({"$setElementOrder/containers": [{"name": "y"}, {"name": "x"}]}, ["y", "x"]),
        (
            {"containers": [{"name": "n"}], "$setElementOrder/containers": [{"name": "n"}, {"name": "y"}]},
            ["n", "y", "x"],
        ),
        ({"containers": None}, []),
        ({"$retainKeys": ["volumes"]}, []),
        ({"$patch": "replace", "containers": [{"name": "only"}]}, ["only"]),
    ],
)
def test_strategic_merge_applies_directives(patch: dict[str, Any], names: list[str]) -> None:
    result = strategic_merge(POD, {"spec": patch})["spec"]
    assert [item["name"] for item in result.get("containers", [])] == names


def test_strategic_merge_edits_primitive_lists_and_rejects_unknown_directives() -> None:
    result = strategic_merge(
        POD, {"metadata": {"$deleteFromPrimitiveList/finalizers": ["one"], "finalizers": ["three"]}}
    )
    assert result["metadata"]["finalizers"] == ["three"]
    with pytest.raises(ApiError, match="unknown directive"):
        strategic_merge(POD, {"$sideways/x": 1})
    with pytest.raises(ApiError, match=r"unknown \$patch directive"):
        strategic_merge(POD, {"spec": {"$patch": "sideways"}})


@pytest.mark.parametrize(
    ("patch", "code"),
    [
        ([{"op": "test", "path": "/metadata/name", "value": "b"}], 422),
        ([{"op": "remove", "path": "/spec/none"}], 422),
        ([{"op": "replace", "path": "/spec/containers/9/image", "value": "x"}], 422),
        ([{"op": "fly", "path": "/spec"}], 400),
        ([{"path": "/spec"}], 400),
        (["x"], 400),
        ({"op": "remove"}, 400),
        ([{"op": "remove", "path": "/metadata"}], 400),
        ([{"op": "replace", "path": "", "value": 3}], 400),
    ],
)
def test_invalid_json_patch_is_rejected(patch: Any, code: int) -> None:
    with pytest.raises(ApiError) as error:
        patched(PODS, POD, JSON, patch)
    assert error.value.status == code


def test_a_json_patch_applies_in_order_to_a_copy() -> None:
    patch = [
        {"op": "test", "path": "/metadata/name", "value": "a"},
        {"op": "add", "path": "/metadata/labels", "value": {}},
        {"op": "add", "path": "/metadata/labels/x~1y", "value": "1"},
        {"op": "remove", "path": "/spec/containers/0"},
    ]
    before = repr(POD)
    result = patched(PODS, POD, JSON, patch)
    assert result["metadata"]["labels"] == {"x/y": "1"} and len(result["spec"]["containers"]) == 1
    assert repr(POD) == before


def test_custom_resources_reject_strategic_merge() -> None:
    with pytest.raises(ApiError) as error:
        patched(CLUSTERS, {"metadata": {"name": "a"}}, STRATEGIC, {})
    assert error.value.status == 415
    assert patched(CLUSTERS, {"metadata": {"name": "a"}}, MERGE, {"spec": {"x": 1}})["spec"] == {"x": 1}


# --- server-side apply


def intent(image: str = "x:1", **spec: Any) -> dict[str, Any]:
    return {"metadata": {"name": "a"}, "spec": {"containers": [{"name": "x", "image": image}], **spec}}


def test_apply_removes_omitted_fields_and_keeps_unowned_fields() -> None:
    first = server_side_apply(PODS, None, intent(nodeSelector={"a": "1", "b": "2"}, hostname="h"), "me", False)
    first["spec"]["containers"].append({"name": "side", "image": "injected:1"})
    first["spec"]["priority"] = 7
    second = server_side_apply(PODS, first, intent(nodeSelector={"a": "1"}), "me", False)
    assert second["spec"]["nodeSelector"] == {"a": "1"} and "hostname" not in second["spec"]
    assert second["spec"]["priority"] == 7 and len(second["spec"]["containers"]) == 2
    same = server_side_apply(PODS, second, intent(nodeSelector={"a": "1"}), "me", False)
    assert same == second


def test_list_item_is_removed_when_no_manager_applies_it() -> None:
    two = intent()
    two["spec"]["containers"].append({"name": "y", "image": "y:1"})
    first = server_side_apply(PODS, None, two, "me", False)
    # An apply that omits a container must remove it, even if the container has a defaulted field.
    first["spec"]["containers"][1]["imagePullPolicy"] = "Always"
    second = server_side_apply(PODS, first, intent(), "me", False)
    assert [item["name"] for item in second["spec"]["containers"]] == ["x"]
    shared = server_side_apply(PODS, server_side_apply(PODS, None, two, "me", False), two, "other", False)
    assert len(server_side_apply(PODS, shared, intent(), "me", False)["spec"]["containers"]) == 2


def test_another_managers_value_is_a_conflict_unless_forced() -> None:
    first = server_side_apply(PODS, None, intent("x:1"), "me", False)
    with pytest.raises(ApiError, match='conflict with "me": .spec.containers') as error:
        server_side_apply(PODS, first, intent("x:2"), "other", False)
    assert error.value.status == 409
    assert error.value.details["causes"][0]["field"] == '.spec.containers[name="x"].image'
    taken = server_side_apply(PODS, first, intent("x:2"), "other", True)
    assert taken["spec"]["containers"][0]["image"] == "x:2"
    with pytest.raises(ApiError, match='conflict with "other"'):
        server_side_apply(PODS, taken, intent("x:1"), "me", False)
    agreed = server_side_apply(PODS, taken, intent("x:2"), "me", False)
    assert agreed["spec"]["containers"][0]["image"] == "x:2"


def test_an_apply_needs_a_manager_and_no_managed_fields() -> None:
    with pytest.raises(ApiError, match="fieldManager is required"):
        server_side_apply(PODS, None, intent(), "", False)
    with pytest.raises(ApiError, match="managedFields must be nil"):
        server_side_apply(PODS, None, {"metadata": {"name": "a", "managedFields": [{}]}}, "me", False)


def test_field_sets_round_trip_through_fields_v1() -> None:
    for keyed in (True, False):
        fields = fields_of(POD, keyed)
        assert from_fields_v1(to_fields_v1(fields)) == fields
    assert ("f:metadata", "f:name") not in fields_of(POD, True)
