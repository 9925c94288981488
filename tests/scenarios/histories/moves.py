"""What users do. A move's `repr` is the code that replays it.

Any move can be made in any state, so that a history stays valid when it is shrunk. It returns a short note on what
happened, and tells the ledger what was requested and acknowledged.
"""

from contextlib import closing
from dataclasses import MISSING, dataclass, fields
from datetime import UTC, datetime, timedelta

import mysql.connector

from tests.scenarios.histories.kubernetes_api import annotations_of, name_of, uid_of
from tests.scenarios.histories.runs import Progress, kill, shut_down
from tests.scenarios.histories.site import COLUMN, SCHEMA, USER, query, waited_for

TABLES = ("orders", "notes")
SMALL = {"servers": 1, "routers": 0, "binlogs": "off"}
"""The parameters of a new cluster. It has no binlog archive, because the ledger does not look for rows there."""
TTL = "4h"
EXPIRES = "tiphys.dev/expires"
SAFEGUARDS = {"production": ("tiphys.dev/environment", "production"), "protected": ("tiphys.dev/protected", "on")}
MASKS = {
    "pattern": f'"*.*": {{id: keep, {COLUMN}: email}}',
    "names": "\n".join(f"{SCHEMA}.{table}: {{id: keep, {COLUMN}: email}}" for table in TABLES),
    "exceptions": '"*": keep\n' + "\n".join(f'"*.{table}": {{{COLUMN}: email}}' for table in TABLES),
    "misspelled": '"*": keep\n' + "\n".join(f'"*.{table.title()}": {{{COLUMN}: email}}' for table in TABLES),
}
"""The rules of masked restores. The author of each one means to mask every planted value."""
PARTS = {"": {}, "schema": {"schemas": SCHEMA}, "table": {"tables": f"{SCHEMA}.{TABLES[0]}"}}

move = dataclass(frozen=True, repr=False)


class Move:
    """Each move has a `cluster`, which is empty if it concerns all of them."""

    @property
    def undisturbed(self):
        return self

    def __repr__(self):
        def arguments():
            for each in fields(self):
                value = getattr(self, each.name)
                if each.default is MISSING:
                    yield repr(value)
                elif value != each.default:
                    yield f"{each.name}={value!r}"

        return f"{type(self).__name__}({', '.join(arguments())})".replace("'", '"')


def _flag(is_set, value="true"):
    return value if is_set else ""


@move
class Write(Move):
    cluster: str
    table: str = TABLES[0]

    def make(self, user):
        number, value = user.ledger.new_row(self.cluster)
        table = f"{SCHEMA}.{self.table}"
        try:
            with closing(user.site.primary(self.cluster)) as connection:
                if not query(connection, "SHOW DATABASES LIKE %s", [SCHEMA]):
                    query(connection, f"CREATE SCHEMA {SCHEMA}")
                if not query(connection, f"SHOW TABLES IN {SCHEMA} LIKE %s", [self.table]):
                    query(connection, f"CREATE TABLE {table} (id INT PRIMARY KEY, {COLUMN} VARCHAR(80))")
                query(connection, f"INSERT INTO {table} VALUES (%s, %s)", [number, value])
                user.ledger.acknowledge_row(self.cluster, value)
        except mysql.connector.Error as error:
            return error.msg
        return value


@move
class DropTable(Move):
    cluster: str
    table: str = TABLES[0]

    def make(self, user):
        table = f"{SCHEMA}.{self.table}"
        values = set()
        try:
            with closing(user.site.primary(self.cluster)) as connection:
                values = {value for (value,) in query(connection, f"SELECT {COLUMN} FROM {table}")}
                query(connection, f"DROP TABLE {table}")
        except mysql.connector.Error as error:
            was_refused = 1000 <= error.errno < 2000  # After any other error, the table may be gone.
            if not was_refused:
                user.ledger.drop_rows(self.cluster, values)
            return error.msg
        user.ledger.drop_rows(self.cluster, values)
        return "dropped"


@move
class Label(Move):
    """Label or declare a cluster as production or protected."""

    cluster: str
    safeguard: str = "production"
    declared: bool = False

    def make(self, user):
        if self.cluster not in user.site.clusters():
            return "no cluster"
        key, value = SAFEGUARDS[self.safeguard]
        if self.declared:
            user.site.declare(self.cluster, f'labels: {{{key}: "{value}"}}')
        else:
            user.site.api.patch("innodbclusters", user.site.full(self.cluster), {"metadata": {"labels": {key: value}}})
        user.ledger.make_permanent(self.cluster)
        return ""


@move
class Unlabel(Move):
    """Remove production and protection. They have lasted for some minutes, so `reap` has run meanwhile."""

    cluster: str

    def make(self, user):
        note = Reap().make(user)
        labels = {key: None for key, _ in SAFEGUARDS.values()}
        user.site.api.patch("innodbclusters", user.site.full(self.cluster), {"metadata": {"labels": labels}})
        user.site.declare(self.cluster, None)
        return note


@move
class PassTime(Move):
    """Let every `ttl` run out, and let Argo remove the finished Workflows."""

    cluster = ""

    def make(self, user):
        past = (datetime.now(UTC) - timedelta(days=1)).isoformat(timespec="seconds")
        for cluster in user.site.clusters().values():
            if EXPIRES in annotations_of(cluster):
                user.site.api.patch("innodbclusters", name_of(cluster), {"metadata": {"annotations": {EXPIRES: past}}})
        for run in user.runs.own():
            user.site.api.delete("workflows", name_of(run))
        return ""


@move
class KubectlDelete(Move):
    """Delete the InnoDBCluster. The manual promises that its volumes keep every row."""

    cluster: str

    def make(self, user):
        user.site.api.delete("innodbclusters", user.site.full(self.cluster))
        return ""


@move
class Restart(Move):
    """Delete the pod of the first server, and wait for the new one."""

    cluster: str

    def make(self, user):
        site = user.site
        old = next(iter(site.servers(self.cluster)), None)
        if old is None:
            return "no server"
        site.api.delete("pods", name_of(old))
        waited_for(lambda: uid_of(old) not in map(uid_of, site.servers(self.cluster)))
        site.wait_for_primary(self.cluster)
        return ""


class Runbook(Move):
    """A move that submits a Workflow."""

    template = ""

    def make(self, user, watcher=None):
        parameters = self.request(user)
        if self.cluster:
            parameters["cluster"] = user.site.full(self.cluster)
        result = user.runs.run(self.template, parameters, watcher)
        if result.has_succeeded:
            self.acknowledge(user, result.outputs)
            return result.phase
        return f"{result.phase}: {result.outputs.get('summary', '')}".removesuffix(": ")

    def request(self, user):
        """Tell the ledger what the user asks for, and return the parameters other than `cluster`."""
        return {}

    def acknowledge(self, user, outputs):
        """Tell the ledger what a run has promised by succeeding."""


@move
class Deploy(Runbook):
    """Create a cluster, start one on old volumes, or postpone an expiry."""

    template = "deploy-cluster"
    cluster: str
    ttl: bool = False

    def request(self, user):
        if self.ttl:
            user.ledger.request_ttl(self.cluster)
        parameters = {"ttl": _flag(self.ttl, TTL)}
        if self.cluster in user.site.clusters():
            return parameters
        return parameters | SMALL | {"version": _flag(self.cluster in user.site.volumes(), user.site.version)}


@move
class BackUp(Runbook):
    template = "backup"
    cluster: str


@move
class Restore(Runbook):
    """Restore a cluster's own backup, or with `source`, copy or refresh from another cluster's."""

    template = "restore"
    cluster: str
    source: str = ""
    create: bool = False
    replace: bool = False
    mask: str = ""
    ttl: bool = False
    part: str = ""
    role: str = ""
    oldest: bool = False

    def request(self, user):
        site = user.site
        source = self.source or self.cluster
        backups = [dump.name for dump in site.dumps() if dump.cluster == source]
        if self.ttl:
            user.ledger.request_ttl(self.cluster)
        if self.replace:
            user.ledger.request_replacement(self.cluster)
        if self.mask and not site.api.find("configmaps", site.full(self.mask)):
            rules = {"metadata": {"name": site.full(self.mask)}, "data": {"rules.yaml": MASKS[self.mask]}}
            site.api.create("configmaps", {"apiVersion": "v1", "kind": "ConfigMap", **rules})
        return {
            "backup": backups[0] if self.oldest and backups else "latest",
            "from-cluster": _flag(self.source, site.full(source)),
            "create": _flag(self.create),
            "replace": _flag(self.replace),
            "mask": _flag(self.mask, site.full(self.mask)),
            "ttl": _flag(self.ttl, TTL),
            "role": self.role,
            **PARTS[self.part],
            **(SMALL if self.create else {}),
        }

    def acknowledge(self, user, outputs):
        is_new = self.cluster not in user.seen.rows
        user.ledger.acknowledge_restore(self.cluster, outputs["backup"], has_mask=bool(self.mask), is_new=is_new)


@move
class Scale(Runbook):
    template = "scale-cluster"
    cluster: str
    servers: int
    delete_claims: bool = False

    def request(self, user):
        return {"servers": self.servers, "delete-claims": _flag(self.delete_claims)}


@move
class Grant(Runbook):
    """Give the application a login. That needs a Router, so the first grant adds one."""

    template = "create-database"
    cluster: str

    def request(self, user):
        cluster = user.site.clusters().get(self.cluster)
        if cluster and not cluster["spec"].get("router", {}).get("instances"):
            user.runs.run("scale-cluster", {"cluster": name_of(cluster), "routers": 1})
        return {"database": SCHEMA, "user": USER}


@move
class RemoveAccess(Runbook):
    template = "create-database"
    cluster: str

    def request(self, user):
        if password := user.site.api.secret(user.site.login_secret(self.cluster)).get("password"):
            user.ledger.passwords[self.cluster].add(password)
        return {"database": SCHEMA, "user": USER, "remove": "true"}

    def acknowledge(self, user, outputs):
        others = user.site.volumes().keys() - {self.cluster}
        for password in list(user.ledger.passwords[self.cluster]):
            spared = {other for other in others if not user.site.rejects(other, password)}
            user.ledger.acknowledge_removal(self.cluster, password, spared)


@move
class Delete(Runbook):
    """Run `delete-cluster`. Only `backup=False` accepts a loss of rows."""

    template = "delete-cluster"
    cluster: str
    backup: bool = True
    in_use: bool = False

    def request(self, user):
        if not self.backup:
            user.ledger.accept_loss(self.cluster)
        return {
            "dry-run": "false",
            "make-backup": _flag(not self.backup, "false"),
            "accept": _flag(self.in_use, "applications"),
        }


@move
class Reap(Runbook):
    template = "reap-once"
    cluster = ""


INTERRUPTIONS = {
    "stop": lambda site, pod: shut_down(site, pod, "Stop"),
    "terminate": lambda site, pod: shut_down(site, pod, "Terminate"),
    "kill step": kill,
    "kill run": lambda site, pod: (shut_down(site, pod, "Terminate"), kill(site, pod)),
}
"""Argo retries a killed step. A killed run gets neither a retry nor its exit handler."""


@move
class During(Move):
    """Make a run, and act at an event of one of its steps, which `Progress` counts.

    `then` has moves and names of `INTERRUPTIONS`. With `repeat`, they are made until the run ends.
    """

    run: Runbook
    step: int = 1
    event: int = 0
    then: tuple = ()
    repeat: bool = False

    @property
    def cluster(self):
        return self.run.cluster

    @property
    def undisturbed(self):
        return self.run

    def make(self, user):
        progress = Progress(user.site, self.step, self.event)
        notes = []

        def watch(runs):
            is_due = self.repeat if notes else progress.has_arrived(runs)
            if is_due:
                notes.extend(self._act(user, action, progress.pod) for action in self.then)

        note = self.run.make(user, watch)
        user.site.wait_for_primary(self.cluster)
        return f"[{notes[-1] if notes else 'ended earlier'}] {note}"

    def _act(self, user, action, pod):
        if isinstance(action, Move):
            return action.make(user)
        INTERRUPTIONS[action](user.site, pod)
        return f"{action} at {annotations_of(pod).get('workflows.argoproj.io/node-name', '').rpartition('.')[2]}"
