"""The account and the tables of the test application."""

SCHEMA = "webshop"
USER = "webshop_app"
ITEMS = 20
"""Number of rows in `stock`. Each client updates its own row, so the clients wait only for metadata locks."""

TABLES = (
    "CREATE TABLE ledger (id BIGINT PRIMARY KEY)",
    "CREATE TABLE stock (id INT PRIMARY KEY, sold INT NOT NULL DEFAULT 0)",
    "INSERT INTO stock (id) VALUES " + ", ".join(f"({item})" for item in range(ITEMS)),
    "CREATE TABLE ticks (id BIGINT AUTO_INCREMENT PRIMARY KEY)",
)
EVENT = "CREATE EVENT tick ON SCHEDULE EVERY 1 SECOND DO INSERT INTO ticks VALUES ()"
MIGRATIONS = (
    ["ALTER TABLE stock FORCE"],
    ["ALTER TABLE stock ALTER sold SET DEFAULT 0"],
    ["CREATE TABLE IF NOT EXISTS export LIKE stock", "ALTER TABLE stock COMMENT 'exported'", "DROP TABLE export"],
)
"""Each of these can be repeated, because a client cannot know whether an interrupted one took effect."""

UNINSTALL = (f"DROP SCHEMA IF EXISTS {SCHEMA}", f"DROP USER IF EXISTS {USER}")


def install_statements(password):
    """Return the statements with which an administrator creates an empty schema, and an account that owns it."""
    return (
        *UNINSTALL,
        f"CREATE SCHEMA {SCHEMA}",
        f"CREATE USER {USER} IDENTIFIED BY '{password}'",
        f"GRANT ALL ON {SCHEMA}.* TO {USER}",
    )
