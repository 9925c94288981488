"""Reading a SQL file: decoding, splitting, and what is run, skipped or refused."""

import gzip
import io
import zipfile

import pytest
import zstandard

from steps.clients.mysql.tokens import Name
from steps.cluster.model.application_account import import_definer
from steps.core.errors import Refused
from steps.sql_import.reading import rows, splitting
from steps.sql_import.reading.actions import actions
from steps.sql_import.reading.decoding import decoded
from steps.sql_import.reading.model import MIB, BadFile, Create, Drop, Rows
from steps.sql_import.reading.splitting import split
from steps.sql_import.reading.survey import survey

TEXT = "INSERT INTO t VALUES (1,'Grüße 🐬');\n" * 40
TABLE = b"CREATE TABLE t (id int PRIMARY KEY, v blob);\n"
MYSQLDUMP = b"""/*M!999999\\- enable the sandbox mode */
-- MySQL dump 10.13  Distrib 8.4.0
/*!40101 SET @OLD_SQL_MODE=@@SQL_MODE, SQL_MODE='NO_AUTO_VALUE_ON_ZERO,NO_AUTO_CREATE_USER' */;
/*!40103 SET TIME_ZONE='+00:00' */;
SET @@SESSION.SQL_LOG_BIN= 0;
SET @@GLOBAL.GTID_PURGED=/*!80000 '+'*/ 'a:1-5';
CHANGE REPLICATION SOURCE TO SOURCE_LOG_FILE='b.1', SOURCE_LOG_POS=4;
USE `mysql`;
INSERT INTO `user` VALUES ('root');
CREATE DATABASE /*!32312 IF NOT EXISTS*/ `shop` /*!40100 COLLATE utf8mb4_uca1400_ai_ci */;
USE `shop`;
DROP TABLE IF EXISTS `t`;
CREATE TABLE `t` (`id` int PRIMARY KEY, `engine` text DEFAULT 'x', d date DEFAULT curdate())
ENGINE=Aria PAGE_CHECKSUM=1 ROW_FORMAT=PAGE COMMENT='ENGINE=MyISAM';
LOCK TABLES `t` WRITE;
/*!40000 ALTER TABLE `t` DISABLE KEYS */;
INSERT INTO `t` VALUES (1,_binary '\xff\\';
\\\\',NULL);
UNLOCK TABLES;
/*!50001 CREATE TABLE `v` (`id` tinyint NOT NULL) ENGINE=MyISAM */;
/*!40101 SET SQL_MODE=@OLD_SQL_MODE */;
DELIMITER ;;
/*!50003 CREATE*/ /*!50017 DEFINER=`gone`@`%`*/ /*!50003 TRIGGER g BEFORE INSERT ON t FOR EACH ROW BEGIN
  SET NEW.id = 1; -- it's kept
END */;;
CREATE DEFINER=app@localhost FUNCTION f() RETURNS int COMMENT 'c' RETURN 1;;
CREATE EVENT e ON SCHEDULE EVERY 1 DAY ENABLE DO DELETE FROM t;;
DELIMITER ;
/*!50001 DROP TABLE IF EXISTS `v`*/;
/*!50001 CREATE ALGORITHM=UNDEFINED */ /*!50013 SQL SECURITY DEFINER */ /*!50001 VIEW `v` AS select 1 */;
-- Dump completed on 2024-01-01
"""
PHPMYADMIN = b"""-- phpMyAdmin SQL Dump
START TRANSACTION;
CREATE TABLE IF NOT EXISTS `wp_posts` (`ID` bigint NOT NULL, `parent` bigint, `name` varchar(9)) ENGINE=InnoDB;
INSERT INTO `wp_posts` (`ID`, `name`) VALUES
(1, 'it''s');
ALTER TABLE `wp_posts` ADD PRIMARY KEY (`ID`), ADD KEY `name` (`name`(3));
ALTER TABLE `wp_posts` MODIFY `ID` bigint NOT NULL AUTO_INCREMENT, AUTO_INCREMENT=7;
ALTER TABLE `wp_posts` ADD CONSTRAINT `c` FOREIGN KEY (`parent`) REFERENCES `wp_posts` (`ID`);
COMMIT;
"""


def pieces(data, size=7):
    return [data[start : start + size] for start in range(0, len(data), size)]


def read(data, **options):
    result = survey(split(pieces(data)), "app", **options)
    return result, list(actions(split(pieces(data)), result))


def words(action):
    return " ".join(action.sql.decode().split())


class Unseekable(io.BytesIO):
    def seek(self, *arguments):
        raise OSError


def zipped(data, names=("a.sql",), method=zipfile.ZIP_DEFLATED, kind=io.BytesIO, zip64=False):
    file = kind()
    with zipfile.ZipFile(file, "w", method) as archive:
        for name in names:
            with archive.open(name, "w", force_zip64=zip64) as member:
                member.write(data)
    return file.getvalue()


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16", "utf-16-le", "utf-16-be"])
@pytest.mark.parametrize(
    "pack",
    [
        bytes,
        lambda data: gzip.compress(data[:9]) + gzip.compress(data[9:]),
        lambda data: zstandard.compress(data[:9]) + zstandard.compress(data[9:]),
        lambda data: zipped(data, method=zipfile.ZIP_STORED),
        lambda data: zipped(data, ("a.sql", "__MACOSX/._a.sql"), kind=Unseekable),
        lambda data: zipped(data, kind=Unseekable, zip64=True),
    ],
)
def test_format_is_detected_from_the_content(pack, encoding):
    assert b"".join(decoded(pieces(pack(TEXT.encode(encoding))))) == TEXT.encode()


@pytest.mark.parametrize("pack", [gzip.compress, zstandard.compress, zipped])
def test_truncated_compression_is_refused(pack):
    data = pack(TEXT.encode())
    for size in range(4, len(data) - (69 if pack is zipped else 0)):
        with pytest.raises(BadFile, match="cut off"):
            list(decoded([data[:size]]))


@pytest.mark.parametrize("pack", [gzip.compress, zstandard.compress, zipped])
def test_highly_compressed_data_is_yielded_in_bounded_chunks(pack):
    sizes = [len(chunk) for chunk in decoded([pack(b" " * 8 * MIB)])]
    assert (sum(sizes), max(sizes)) == (8 * MIB, MIB)


def test_zip_archive_with_two_files_is_refused():
    with pytest.raises(BadFile, match="several files"):
        list(decoded([zipped(b"x", ("a.sql", "b.sql"))]))


@pytest.mark.parametrize("lookahead", [*range(40, 60), MIB])
def test_statements_do_not_depend_on_buffer_boundaries(monkeypatch, lookahead):
    expected = list(split([MYSQLDUMP]))
    monkeypatch.setattr(splitting, "_LOOKAHEAD", lookahead)
    assert [found[:3] for found in split(pieces(MYSQLDUMP, 1))] == [found[:3] for found in expected]


def test_splitter_follows_delimiters_comments_and_sql_mode():
    data = (
        b"use a\r\n# it's\r\nA /* ; */ ';\\'' `;`;\r\ndelimiter $$\r\nB;b$$\r\nDELIMITER ;\r\n"
        b"SET @m=@@sql_mode, sql_mode='NO_BACKSLASH_ESCAPES';C '\\';SET sql_mode=@m;D '\\';';\nsource x.sql"
    )
    found = [statement[:3] for statement in split([data]) if not statement.sql.startswith(b"SET")]
    assert found == [
        (1, b"USE `a`", False),
        (3, b"A /* ; */ ';\\'' `;`", False),
        (5, b"B;b", False),
        (7, b"C '\\'", False),
        (7, b"D '\\';'", False),
        (8, b"source x.sql", True),
    ]


@pytest.mark.parametrize(("data", "start", "end"), [(MYSQLDUMP, 62, -16), (PHPMYADMIN, 42, -2)])
def test_dump_that_is_cut_off_is_refused(data, start, end):
    for size in range(start, len(data) + end, 13):
        with pytest.raises(BadFile):
            list(split([data[:size]]))


def test_statement_above_the_limit_is_refused(monkeypatch):
    monkeypatch.setattr(splitting, "MAX_STATEMENT_BYTES", 100)
    with pytest.raises(BadFile, match="line 2: the statement is larger"):
        list(split([TABLE + b"INSERT INTO t VALUES (1,'" + b"x" * 100]))


def test_dump_is_adapted():
    result, found = read(MYSQLDUMP, accounts=[("app", "localhost")], definer=("admin", "%"))
    assert [type(action) for action in found] == [Create, Create, Rows, Create, Create, Create, Create, Drop, Create]
    schema, table, insert, _, trigger, function, event, drop, _ = found
    assert words(schema) == "CREATE DATABASE `shop` COLLATE utf8mb4_0900_ai_ci"
    assert words(table).endswith("DEFAULT ('x'), d date DEFAULT (curdate())) ENGINE=InnoDB COMMENT='ENGINE=MyISAM'")
    assert insert.sql == b"INSERT INTO `t` VALUES (1,_binary '\xff\\';\n\\\\',NULL)"
    assert (insert.line, insert.session.sql_mode, insert.session.time_zone) == (17, "NO_AUTO_VALUE_ON_ZERO", "+00:00")
    assert words(trigger).startswith("CREATE DEFINER=`admin`@`%` TRIGGER g")
    assert b"-- it's kept" in trigger.sql
    assert "STRICT_TRANS_TABLES" in trigger.session.sql_mode
    assert (
        words(function) == "CREATE DEFINER=app@localhost FUNCTION f() RETURNS int COMMENT 'c' READS SQL DATA RETURN 1"
    )
    assert "DAY DISABLE DO" in words(event)
    assert drop.sql == b"DROP TABLE `shop`.`v`"
    assert (result.schemas, result.enabled_events) == ({"shop": True}, [Name("shop", "e")])
    assert {"GTIDs", "binary logging", "replication", "system schemas"} <= result.skipped.keys()
    assert str(result.skipped["table locks"]) == "table locks (line 15 and 1 more)"
    assert result.adaptations["engine Aria changed to InnoDB"].line == 13


def test_first_statement_outside_the_allow_list_selects_the_scratch_server():
    result = survey(split([PHPMYADMIN]), "app")
    assert (result.script, result.refusals) == ("line 6: a dump has no such ALTER TABLE statement", [])


def test_view_in_another_schema_than_the_current_one_selects_the_scratch_server():
    text = b"CREATE DATABASE a; CREATE DATABASE b; USE a; CREATE TABLE t (id INT KEY); CREATE VIEW b.v AS TABLE t;"
    assert "the view b.v may use tables of the current schema, a" in survey(split([text]), "").script


def test_table_without_a_key_needs_an_invisible_key():
    data = b"CREATE TABLE t (a int);"
    with pytest.raises(Refused, match="line 1: app.t has no primary key.*--invisible-key"):
        read(data)
    assert b"(`my_row_id` bigint" in read(data, invisible_key=True)[1][0].sql


def test_large_insert_is_split_between_rows(monkeypatch):
    monkeypatch.setattr(rows, "MAX_ROWS_BYTES", 20)
    _, found = read(TABLE + b"INSERT INTO t VALUES (1,'),(\\''),\n(2,_binary 'aa'), /* c */ (-3.5e-1,0xFF);")
    assert [action.sql for action in found[1:]] == [
        b"INSERT INTO t VALUES (1,'),(\\''),\n(2,_binary 'aa')",
        b"INSERT INTO t VALUES (-3.5e-1,0xFF)",
    ]


def test_names_are_read_in_the_character_set_of_the_file():
    _, (table,) = read(b"SET NAMES latin1; CREATE TABLE `\xe4` (id int PRIMARY KEY);")
    assert (table.name, table.sql) == (Name("app", "ä"), b"CREATE TABLE `\xe4` (id int PRIMARY KEY)")


def test_comments_that_the_server_would_not_run_are_removed():
    _, found = read(TABLE + b"INSERT INTO t VALUES (1,2) /*!99999 ,(f(),1) */ /*M! ,(f(),1) */ /*+ hint */;")
    assert found[1].sql == b"INSERT INTO t VALUES (1,2)"


@pytest.mark.parametrize(
    "statement",
    [
        "CALL p()",
        "PREPARE s FROM 'DROP TABLE old'",
        "LOAD DATA INFILE 'f' INTO TABLE t",
        "UPDATE old SET a = 1",
        "DELETE FROM old",
        "DELETE t, old FROM t, old",
        "TRUNCATE old",
        "RENAME TABLE old TO t2",
        "DROP TABLE t, old",
        "/*!50000 DROP TABLE old */",
        "DROP DATABASE IF EXISTS app",
        "INSERT INTO old VALUES (1)",
        "INSERT INTO other.t VALUES (1)",
        "INSERT INTO t /*!50000 SELECT * FROM old */",
        "INSERT INTO t VALUES (1,f())",
        "INSERT INTO t VALUES (1,`f`(2))",
        "INSERT INTO t VALUES (1,`app`.now())",
        "INSERT INTO t VALUES (1,0x1g(2))",
        "INSERT INTO t VALUES (1,@a)",
        "INSERT INTO t VALUES (1,(SELECT a FROM old))",
        "INSERT INTO t VALUES (1,2 /*!50000 +f() */)",
        "INSERT INTO t VALUES (1,2--f())",
        "INSERT INTO t VALUES (1,2) ON DUPLICATE KEY UPDATE v = f()",
        "CREATE TRIGGER g AFTER INSERT ON t FOR EACH ROW DELETE FROM old; INSERT INTO t VALUES (1,2)",
        "CREATE TRIGGER g AFTER INSERT ON old FOR EACH ROW SET @a = 1",
        "CREATE INDEX i ON old (a)",
        "CREATE TABLE u (id int PRIMARY KEY) /*!50000 SELECT f() */",
        "CREATE TABLE u (id int PRIMARY KEY) ENGINE=FEDERATED",
        "CREATE TABLE u (id uuid PRIMARY KEY)",
        "CREATE TEMPORARY TABLE old (id int PRIMARY KEY)",
        "CREATE SEQUENCE s",
        "CREATE FUNCTION f RETURNS STRING SONAME 'f.so'",
        "ALTER TABLE old ADD b int",
        "ALTER TABLE t RENAME TO u",
        "ALTER TABLE t EXCHANGE PARTITION p WITH TABLE old",
        "ALTER VIEW old AS SELECT 1",
        "SET @a = f()",
        "SET NAMES sjis",
        "SET time_zone = 'a'', GLOBAL x = ''1'",
        "SELECT 1 INTO OUTFILE 'f'",
        "ROLLBACK",
        "system ls",
        "\\! ls",
        "\\. other.sql",
    ],
)
def test_statement_outside_the_allow_list_is_not_loaded_directly(statement):
    with pytest.raises(Refused, match="changed: line 2: "):
        read(TABLE + statement.encode() + b";\n")


@pytest.mark.parametrize(
    "first", [b"ALTER TABLE t ADD b int", b"CREATE PROCEDURE p() DO 1", b"CREATE PROCEDURE p() BEGIN DO 1; END"]
)
def test_second_statement_under_another_delimiter_is_refused(first):
    with pytest.raises(Refused, match="line 3: several statements"):
        read(TABLE + b"DELIMITER //\n" + first + b"; DROP DATABASE old//\n")


@pytest.mark.parametrize(
    "statement",
    ["SET GLOBAL time_zone = 'UTC', sql_mode = ''", "SET @@PERSIST.sql_mode = ''", "DROP DATABASE IF EXISTS app"],
)
def test_statement_about_the_server_or_existing_data_is_skipped(statement):
    result, found = read(statement.encode() + b";" + TABLE)
    assert result.skipped
    assert [(action.sql, action.session) for action in found] == [(TABLE[:-2], read(TABLE)[1][0].session)]


@pytest.mark.parametrize(
    "body",
    [
        b"IF 1 THEN DO 1; DO 2; END IF",
        b"l: BEGIN BEGIN END; IF 1 THEN DO CASE WHEN 1 THEN 2 END; END IF; DO 1; END l;",
    ],
)
def test_semicolons_in_a_compound_statement_are_accepted(body):
    _, (procedure,) = read(b"DELIMITER //\nCREATE PROCEDURE p() %b//\n" % body)
    assert procedure.sql.endswith(body)


def test_values_of_generated_columns_are_replaced():
    _, found = read(
        b"CREATE TABLE t (h int INVISIBLE, id int PRIMARY KEY, g text AS (id) STORED, v text);\n"
        b"INSERT INTO t VALUES\n(1,'a,''(',''),\n(2,NULL,'b');\nINSERT INTO t (`G`, id) VALUES (X'01',3);"
    )
    assert [action.sql for action in found[1:]] == [
        b"INSERT INTO t VALUES\n(1,DEFAULT,''),(2,DEFAULT,'b')",
        b"INSERT INTO t (`G`, id) VALUES (DEFAULT,3)",
    ]


def test_body_of_a_program_keeps_its_hints_and_minus_signs():
    body = b"SELECT /*+ NO_ICP(t) */ 1--1"
    _, (procedure, table) = read(b"CREATE PROCEDURE p() %b; CREATE TABLE t (a int KEY CHECK (a--/**/1));" % body)
    assert procedure.sql.endswith(body) and b"--" not in table.sql


def test_names_in_double_quotes_are_accepted_for_a_trigger_or_event():
    _, (_, trigger, event) = read(
        TABLE + b'CREATE TRIGGER "g" BEFORE INSERT ON "t" FOR EACH ROW SET @a = "x";'
        b'CREATE EVENT "e" ON SCHEDULE AT "2037-01-01" DISABLE DO DO 1;'
    )
    create = f"CREATE DEFINER=`{import_definer(['app'])[0]}`@`localhost` ".encode()
    assert trigger.sql == create + b'TRIGGER `g` BEFORE INSERT ON `t` FOR EACH ROW SET @a = "x"'
    assert event.sql.startswith(create + b'EVENT `e` ON SCHEDULE AT "2037-01-01"')


@pytest.mark.parametrize(
    ("header", "expected"),
    [
        (b"", ("NO_AUTO_VALUE_ON_ZERO", "")),
        (b"SET @OLD_SQL_MODE=@@SQL_MODE, SQL_MODE='NO_AUTO_VALUE_ON_ZERO';", ("NO_AUTO_VALUE_ON_ZERO", "")),
        (b"SET sql_mode = 'ANSI';", ("ANSI", "")),
    ],
)
def test_compact_dump_gets_the_settings_of_the_omitted_header(header, expected):
    result, (table,) = read(header + b"/*!40101 SET @saved_cs_client = @@character_set_client */;" + TABLE)
    assert (table.session.sql_mode, table.session.time_zone) == expected
    assert bool(result.adaptations) == (not header)


def test_constraint_name_that_another_table_uses_is_removed():
    create = b"CREATE TABLE %b (id int PRIMARY KEY, CONSTRAINT `CONSTRAINT_1` CHECK (id > 0));"
    _, found = read(b"".join(create % name for name in (b"t", b"u", b"other.u")))
    assert [b"CONSTRAINT_1" in action.sql for action in found] == [True, False, True]


def test_defaults_that_only_mariadb_accepts_become_expressions():
    columns = "id int PRIMARY KEY, a date DEFAULT %s, b int DEFAULT %s, c datetime DEFAULT current_timestamp()"
    _, (table,) = read(f"CREATE TABLE t ({columns % ('current_timestamp()', '`id`')});".encode())
    assert words(table) == f"CREATE TABLE t ({columns % ('(current_timestamp())', '(`id`)')})"


@pytest.mark.parametrize("line", [b"-- comment", b"DELIMITER ;"])
def test_carriage_return_does_not_hide_the_rest_of_the_file(line):
    with pytest.raises(Refused, match="line 2: a line ends with CR"):
        read(TABLE + line + b"\rINSERT INTO t VALUES (1,2);\r")


def test_repeated_cause_is_reported_for_its_first_line_only():
    (refusal,) = survey(split([b"CREATE TABLE a (id INT PRIMARY KEY);\nCREATE TABLE b (id INT PRIMARY KEY);"])).refusals
    assert refusal.startswith("line 1: no schema is selected")


@pytest.mark.parametrize("named", ["", "CURRENT_USER()", "gone", "root", "boss", "localroot", "tiphys_definer_1"])
def test_object_that_would_run_as_root_gets_the_locked_or_the_chosen_definer(named):
    clause = named and f"DEFINER={named}"
    text = f"CREATE OR REPLACE ALGORITHM=MERGE {clause} SQL SECURITY DEFINER VIEW v AS SELECT 1;".encode()
    server = {
        "accounts": [(user, "%") for user in ("root", "boss", "localroot", "tiphys_definer_1")],
        "root_user": "boss",
    }
    result, (view,) = read(text, **server)
    assert result.confined_objects == [("table", Name("app", "v"))]
    assert f"DEFINER=`{import_definer(['app'])[0]}`@`localhost` SQL" in words(view)
    result, (view,) = read(text, **server, definer=("app", "%"))
    assert result.confined_objects == []
    assert words(view) == "CREATE ALGORITHM=MERGE DEFINER=`app`@`%` SQL SECURITY DEFINER VIEW v AS SELECT 1"


def test_stand_in_for_a_view_does_not_need_the_locked_account():
    text = b"CREATE VIEW v AS SELECT 1; DROP VIEW IF EXISTS v; CREATE DEFINER=app VIEW v AS SELECT 2;"
    assert read(TABLE + text, accounts=[("app", "%")])[0].confined_objects == []


VISITS = b"CREATE TABLE t (id int PRIMARY KEY, `at` timestamp NULL, day date);\n"
VISIT = b"INSERT INTO t VALUES (1,'2026-01-01 09:00:00',NULL);"


@pytest.mark.parametrize(
    ("text", "needs_zone"),
    [
        (VISITS + VISIT, True),
        (b"SET @saved_cs_client = @@character_set_client;" + VISITS + VISIT, True),
        (VISITS + b"INSERT INTO t (id, `At`) VALUES (1,'2026-01-01');", True),
        (b"CREATE TABLE t (id int PRIMARY KEY, at timestamp NOT NULL DEFAULT '2026-01-01 00:00:00');", True),
        (b"SET time_zone = '+00:00';" + VISITS + VISIT, False),
        (VISITS + b"INSERT INTO t (id, day) VALUES (1,'2026-01-01');", False),
        (VISITS + b"INSERT INTO t VALUES (1,NULL,NULL);", False),
        (b"CREATE TABLE t (id int PRIMARY KEY, timestamp datetime, day date);" + VISIT, False),
    ],
)
def test_timestamp_values_need_a_time_zone(text, needs_zone):
    refusals = survey(split([text]), "app").refusals
    assert ["--time-zone" in each for each in refusals] == [True] * needs_zone
    _, (*_, last) = read(text, time_zone="+09:00")
    assert last.session.time_zone == ("+00:00" if b"time_zone" in text else "+09:00")
