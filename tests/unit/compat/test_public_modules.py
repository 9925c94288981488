"""Tests which modules the record of a release covers."""

from tests.help.record_api import public_modules


def test_private_modules_and_the_contents_of_private_packages_are_not_recorded(tmp_path):
    for name in ("__init__", "__main__", "shown", "_hidden", "_package/__init__", "_package/inner", "compat/old"):
        path = tmp_path / "steps" / f"{name}.py"
        path.parent.mkdir(exist_ok=True)
        path.touch()
    assert [name for name, _ in public_modules(tmp_path)] == ["steps", "steps.__main__", "steps.shown"]
