"""Sources that a move cannot take as they are, and what their applications must get from the cluster."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from steps.clients.mysql.connection import Credentials
from tests.help.mysql.group import ROOT
from tests.help.mysql.login import login_as


@dataclass(frozen=True, kw_only=True)
class Case:
    """A source of MySQL 8.0.

    Attributes:
        named: Patterns that the first dry run must print.
        application: Statements whose last result must be the same on both sides.
        by_hand: What a person does about the advice that has no statement.
        reported: Patterns that the report of the cut-over must have.
    """

    script: str
    named: Sequence[str] = ()
    application: Sequence[str]
    login: Credentials = ROOT
    by_hand: str = ""
    reported: Sequence[str] = ()
    parameters: Mapping[str, str] = field(default_factory=dict)
    options: str = ""
    system_zone: str = "UTC"
    only_from: tuple[int, ...] = ()


_BERLIN = """
INSERT mysql.time_zone VALUES (7, 'N');
INSERT mysql.time_zone_name VALUES ('Europe/Berlin', 7);
INSERT mysql.time_zone_transition_type VALUES (7, 0, 3600, 0, 'CET'), (7, 1, 7200, 1, 'CEST');
INSERT mysql.time_zone_transition VALUES (7, 1774746000, 1), (7, 1792890000, 0);
"""

CASES = {
    "unfit-tables": Case(
        script="""
        SET sql_mode = '';
        CREATE TABLE shop.posts (id INT KEY, at DATETIME NOT NULL DEFAULT '0000-00-00') ENGINE = MyISAM;
        INSERT shop.posts (id) VALUES (1);
        CREATE TABLE shop.zip (id INT KEY, code CHAR(5)) ENGINE = MyISAM ROW_FORMAT = FIXED;
        CREATE TABLE shop.samples (day INT NOT NULL) PARTITION BY RANGE (day) (PARTITION a VALUES LESS THAN (9));
        CREATE TABLE shop.trace (n INT NOT NULL AUTO_INCREMENT, KEY (n));
        CREATE TABLE shop.seats (hall INT, n INT AUTO_INCREMENT, PRIMARY KEY (hall, n)) ENGINE = MyISAM;
        CREATE TABLE shop.`a;b` (n INT) ENGINE = MEMORY;
        """,
        named=["`posts` needs InnoDB", "`zip`", "`samples`", "`trace`", "`seats`", "`a;b`"],
        application=[
            "BEGIN",
            "INSERT shop.samples VALUES (3)",
            "SELECT id, CAST(at AS CHAR), day FROM shop.posts, shop.samples",
        ],
    ),
    "encrypted-table": Case(
        options="early_plugin_load=keyring_file.so\nkeyring_file_data={folder}/keys",
        script="CREATE TABLE shop.cards (id INT KEY) ENCRYPTION = 'Y'; INSERT shop.cards VALUES (4);",
        named=[r"rejects table shop.cards \(3185.*spec.keyring"],
        application=["TABLE shop.cards"],
    ),
    "accounts-tied-to-hosts": Case(
        script="""
        CREATE USER cms@localhost IDENTIFIED BY 'of-cms', web@'10.0.1.%' IDENTIFIED BY 'of-web';
        CREATE USER strict IDENTIFIED BY 'x' REQUIRE X509;
        GRANT writer TO cms@localhost, web@'10.0.1.%';
        SET DEFAULT ROLE ALL TO cms@localhost;
        CREATE DEFINER = cms@localhost VIEW shop.pages AS SELECT value FROM shop.fixed;
        """,
        named=["cannot log in: cms@localhost, web@10.0.1.%", "strict@% requires a client certificate"],
        login=login_as("cms", "of-cms"),
        application=["TABLE shop.pages"],
        reported=["get the host %: cms@localhost"],
    ),
    "rejected-definitions": Case(
        script="""
        CREATE TABLE shop.jobs (id INT KEY, `qualify` INT, `tablesample` INT);
        INSERT shop.jobs VALUES (1, 1, 1);
        CREATE FUNCTION shop.ready() RETURNS INT READS SQL DATA RETURN (SELECT id FROM shop.jobs WHERE qualify = 1);
        CREATE TRIGGER shop.seen BEFORE INSERT ON shop.jobs FOR EACH ROW DO (SELECT MAX(tablesample) FROM shop.jobs);
        CREATE TABLE shop.reals (id DOUBLE AUTO_INCREMENT KEY);
        CREATE TABLE shop.parts (a CHAR(30), b INT, PRIMARY KEY (a(5), b)) PARTITION BY KEY () PARTITIONS 2;
        CREATE SCHEMA old;
        CREATE TABLE old.jobs (id INT KEY);
        CREATE VIEW shop.old_jobs AS SELECT id FROM old.jobs;
        """,
        parameters={"exclude": "old"},
        named=[
            "`ready`.*backticks around qualify",
            "backticks around tablesample",
            "table shop.reals",
            "table shop.parts",
            "DROP VIEW",
        ],
        by_hand="""
        DROP FUNCTION shop.ready;
        CREATE FUNCTION shop.ready() RETURNS INT READS SQL DATA RETURN (SELECT id FROM shop.jobs WHERE `qualify` = 1);
        DROP TRIGGER shop.seen;
        ALTER TABLE shop.reals MODIFY id BIGINT AUTO_INCREMENT;
        ALTER TABLE shop.parts PARTITION BY KEY (b) PARTITIONS 2;
        """,
        application=["SELECT shop.ready()"],
    ),
    "removed-function": Case(
        script="""
        CREATE TABLE shop.links (url CHAR(9) KEY, digest CHAR(32));
        CREATE TRIGGER shop.digest BEFORE INSERT ON shop.links FOR EACH ROW SET NEW.digest = MD5(NEW.url);
        """,
        only_from=(9, 6),
        named=[r"lacks MD5\(\), which is called by trigger shop.digest"],
        application=["BEGIN", "INSERT shop.links (url) VALUES ('b')", "TABLE shop.links"],
    ),
    "named-time-zone": Case(
        script=f"""
        {_BERLIN}
        SET time_zone = 'Europe/Berlin', GLOBAL time_zone = 'Europe/Berlin';
        CREATE EVENT shop.nightly ON SCHEDULE EVERY 1 DAY STARTS '2036-01-01 03:00' DO DO 1;
        """,
        named=["copy 1 named time zone", "time_zone=Europe/Berlin"],
        application=["SELECT FROM_UNIXTIME(1780000000), CONVERT_TZ('2026-01-05', '+00:00', 'Europe/Berlin')"],
    ),
    "system-time-zone": Case(
        system_zone="JST-9",
        script="CREATE DEFINER = app EVENT shop.tick ON SCHEDULE EVERY 1 DAY STARTS '2036-01-01 03:00' DO DO 1;",
        named=["JST on the source", "shop.tick"],
        application=[
            "SELECT FROM_UNIXTIME(1780000000), CONVERT_TZ(starts, time_zone, '+00:00'), definer"
            " FROM information_schema.events WHERE event_name = 'tick'"
        ],
    ),
    "settings": Case(
        options="sql_mode=ANSI_QUOTES\ncharacter_set_server=latin1\ntransaction_isolation=READ-COMMITTED",
        script="SET GLOBAL group_concat_max_len = 99999, GLOBAL mandatory_roles = 'writer';",
        named=["sql_mode=ANSI_QUOTES", "character_set_server=latin1", "READ-COMMITTED", "mandatory_roles"],
        application=[
            "SELECT @@GLOBAL.sql_mode, @@collation_server, @@transaction_isolation, @@group_concat_max_len,"
            " @@mandatory_roles"
        ],
    ),
    "outside-the-schemas": Case(
        script="""
        CREATE SCHEMA closed;
        CREATE TABLE closed.t (id INT KEY);
        ALTER SCHEMA closed READ ONLY = 1;
        CREATE TABLESPACE side;
        CREATE TABLE shop.placed (id INT KEY) TABLESPACE side;
        CREATE FUNCTION mysql.helper() RETURNS INT DETERMINISTIC RETURN 1;
        CREATE FUNCTION shop.helped() RETURNS INT DETERMINISTIC RETURN mysql.helper();
        CREATE TABLE shop.stopwords (value VARCHAR(30) KEY);
        INSERT shop.stopwords VALUES ('zebra');
        SET GLOBAL innodb_ft_server_stopword_table = 'shop/stopwords';
        CREATE TABLE shop.texts (id INT KEY, body TEXT, FULLTEXT (body));
        INSERT shop.texts VALUES (1, 'about this'), (2, 'zebra'), (3, 'neither');
        """,
        named=[r"mysql.helper\(\), which is called by function shop.helped", "stopword_table=shop/stopwords"],
        by_hand="DROP FUNCTION shop.helped; CREATE FUNCTION shop.helped() RETURNS INT DETERMINISTIC RETURN 1;",
        application=[
            "SELECT id, shop.helped(), options FROM shop.texts, information_schema.schemata_extensions"
            " WHERE MATCH (body) AGAINST ('about zebra') AND schema_name = 'closed'"
        ],
        reported=["tablespace.*placed"],
    ),
    "typed-json": Case(
        script="""
        INSERT shop.carts (id, doc) VALUES (1, JSON_OBJECT('at', TIMESTAMP'2026-01-02 03:04:05', 'price', 19.90));
        INSERT shop.carts (id, doc) VALUES (2, JSON_ARRAY(405.40353712197725e0));
        """,
        application=["SELECT doc, doc->'$.at' > TIMESTAMP'2026-01-01 00:00:00' FROM shop.carts"],
    ),
    "replica": Case(
        script="CHANGE REPLICATION SOURCE TO SOURCE_HOST = '127.0.0.1', SOURCE_PORT = 1;",
        named=["cut-over will refuse while the source is a replica"],
        application=["TABLE shop.fixed"],
    ),
    "prepared-xa": Case(
        script="XA START 'pay'; INSERT shop.fixed VALUES (9, 9); XA END 'pay'; XA PREPARE 'pay';",
        named=["prepared XA"],
        by_hand="XA COMMIT 'pay';",
        application=["SELECT value FROM shop.fixed WHERE id = 9"],
    ),
    "small-managed-server": Case(
        options="performance_schema=OFF",
        script="SET GLOBAL gtid_mode = OFF_PERMISSIVE; INSERT shop.fixed VALUES (9, 9);",
        application=["TABLE shop.fixed"],
    ),
}
