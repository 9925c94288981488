"""Checks that no code deletes a volume or drops a table without passing the gate."""

import ast
import re

from tests.help import PROJECT

GATE = "steps/cluster/destruction/gate.py"
DROP = re.compile(r"DROP (TABLE|SCHEMA|DATABASE)\b")
DROPS_NO_USER_TABLE = {
    "steps/backups/binlogs/impact/catalog.py": "a replay's script removes the stand-ins that it has created",
    "steps/backups/dump_format/ddl_writer.py": "text in a dump, for the placeholder of a view",
    "steps/backups/physical/seeding/recipient.py": "the source's cluster metadata, on a new clone",
    "steps/cluster/operations/creation/old_server.py": "the earlier cluster's metadata",
    "steps/runbooks/recover_table/report.py": "a command that is printed for a person",
    "steps/runbooks/restore/next_steps.py": "a command that is printed for a person",
    "steps/sql_import/script/transfer.py": "the name of a statement that is skipped",
    "steps/undo/store.py": "a table in the step's own SQLite file",
}
PROOFS = {
    "AcceptedLoss",
    "AlwaysTemporary",
    "BackedUp",
    "HeldByMembers",
    "Masked",
    "OnlyRestoredRows",
    "OwnScratchCluster",
    "OwnTables",
    "Unused",
}


def nodes(needle):
    """Yield the path and the nodes of each source file that contains a pattern."""
    for file in PROJECT.glob("steps/**/*.py"):
        if re.search(needle, source := file.read_text()):
            yield file.relative_to(PROJECT).as_posix(), list(ast.walk(ast.parse(source)))


def texts(tree):
    docstrings = [node.value for node in tree if isinstance(node, ast.Expr)]
    strings = [node for node in tree if isinstance(node, ast.Constant) and isinstance(node.value, str)]
    return [node.value for node in strings if node not in docstrings]


def test_only_the_gate_drops_tables():
    dropping = {path for path, tree in nodes("DROP (TABLE|SCHEMA|DATABASE)") if any(map(DROP.search, texts(tree)))}
    assert dropping == {GATE, *DROPS_NO_USER_TABLE}


def test_only_the_gate_deletes_claims():
    def deletes_claim(node):
        is_deletion = isinstance(node, ast.Call) and "delete" in ast.unparse(node.func)
        return is_deletion and re.search("persistentvolumeclaims|CLAIMS", ",".join(map(ast.unparse, node.args)))

    assert {path for path, tree in nodes("persistentvolumeclaims|CLAIMS") if any(map(deletes_claim, tree))} == {GATE}


def test_the_gate_has_only_the_documented_proofs():
    classes = [node for _, tree in nodes(r"\(Proof\[") for node in tree if isinstance(node, ast.ClassDef)]
    assert {each.name for each in classes if any("Proof[" in ast.unparse(base) for base in each.bases)} == PROOFS
    page = (PROJECT / "docs/architecture.md").read_text()
    assert [name for name in PROOFS if f"`{name}`" not in page] == []
