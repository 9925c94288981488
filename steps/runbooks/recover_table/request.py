"""The output of the preflight step.

It pins the tables and transactions to recover, so that they cannot change during approval or a retry.
"""

import base64
import json
import zlib
from dataclasses import astuple, dataclass, replace

from steps.backups.binlogs.recovery_plan import RecoveryPlan
from steps.backups.swap.children import ChildKey
from steps.backups.swap.staging import ForeignKey
from steps.clients.mysql.gtid import GtidSet
from steps.clients.mysql.tokens import Name
from steps.cluster.state.restores.scope import displaced_schema_name
from steps.core.errors import BadParameters
from steps.core.parameters import Text

NAME = "recover-table"
MAX_CHARACTERS = 100_000
"""Maximum length of an encoded request. Linux limits a single command-line argument to 128 KiB."""
ENCODED = Text("the output request of recover-preflight", "A-Za-z0-9_=-", MAX_CHARACTERS)


@dataclass(frozen=True)
class Request:
    """A planned recovery.

    Attributes:
        id: Random ID, which distinguishes runs that have the same workflow name.
        gtids: The transactions to replay.
        point: Description of the recovery target, for messages.
        tables: The tables to recover, under the names that they had at the recovery target.
        needed: Other tables that the replay needs on the scratch server. They are not copied to the live cluster.
        child_keys: The foreign keys of other tables that referenced `tables` at the recovery target.
        patterns: Table patterns to resolve once a physical backup is restored on the scratch server. Empty for a dump.
        summaries: The encoded summaries of the preflight's analysis, so that the next step need not repeat it in full.
    """

    id: str
    backup: str
    gtids: str
    point: str
    tables: tuple[Name, ...]
    needed: tuple[Name, ...] = ()
    child_keys: tuple[ChildKey, ...] = ()
    patterns: tuple[str, ...] = ()
    summaries: str = ""

    @property
    def side_schemas(self) -> dict[str, str]:
        """Maps each live schema to a new schema for its recovered tables. Used only if `replace` is false."""
        names: dict[str, str] = {}
        for schema in sorted({table.schema for table in self.tables}):
            names[schema] = displaced_schema_name(schema, self.id, names.values(), "recovered")
        return names

    def label(self, workflow: str) -> str:
        """Return the value that identifies this run in the table ``tiphys.restores``."""
        return f"{workflow}/{self.id}"

    def applied_to(self, plan: RecoveryPlan) -> RecoveryPlan:
        """Limit a recovery plan to this request's tables and transactions.

        Transactions that were archived after the preflight are not replayed.
        """
        plan.summaries.load(self.summaries)
        return replace(plan, gtids=GtidSet.parse(self.gtids), only=frozenset({*self.tables, *self.needed}))

    def encode(self) -> str:
        text = base64.urlsafe_b64encode(zlib.compress(json.dumps(astuple(self)).encode())).decode()
        if len(text) > MAX_CHARACTERS and self.summaries:
            # The summaries only save time.
            return replace(self, summaries="").encode()
        if len(text) > MAX_CHARACTERS:
            raise BadParameters(f"`tables` matches too many tables ({len(self.tables)}). Split them over several runs.")
        return text

    @classmethod
    def decode(cls, text: str) -> Request:
        try:
            fields = json.loads(zlib.decompress(base64.urlsafe_b64decode(text)))
            id, backup, gtids, point, tables, needed, keys, *newer = fields
            # Older releases wrote fewer fields.
            patterns = tuple(newer[0]) if newer else ()
            summaries = str(newer[1]) if len(newer) > 1 else ""
            child_keys = tuple(
                ChildKey(Name(*child), ForeignKey(name, tuple(columns), Name(*parent), tuple(referenced), actions))
                for child, (name, columns, parent, referenced, actions) in keys
            )
            names = [tuple(map(Name._make, each)) for each in (tables, needed)]
            return cls(id, backup, gtids, point, names[0], names[1], child_keys, patterns, summaries)
        except (ValueError, TypeError, zlib.error) as error:
            raise BadParameters("`request` is not valid. Pass the `request` output of recover-preflight.") from error
