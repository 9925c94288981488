"""Two schemas with similar names, and an account for each way of having rights on one of them."""

NEEDED = {"exact", "pattern", "on_column", "on_routine", "author", "reader", "team", "worker", "idle_role"}
"""The accounts that the schema t_1 needs."""
OTHERS = {"neighbor", "wrong_case", "no_rights", "other_definer", "has_idle_role"}
TENANTS = (
    "CREATE SCHEMA t_1",
    "CREATE SCHEMA tx1",
    "CREATE TABLE t_1.t (id INT PRIMARY KEY)",
    "CREATE USER " + ", ".join(f"{name} IDENTIFIED BY 'x'" for name in sorted(NEEDED | OTHERS | {"dba"})),
    "CREATE DEFINER = author PROCEDURE t_1.p() DO 1",
    "CREATE DEFINER = other_definer PROCEDURE tx1.p() DO 1",
    r"GRANT SELECT ON `t\_1`.* TO exact",
    "GRANT SELECT ON `t%`.* TO pattern",
    "GRANT SELECT (id) ON t_1.t TO on_column",
    "GRANT EXECUTE ON PROCEDURE t_1.p TO on_routine",
    "GRANT SELECT ON t_1.t TO reader",
    "GRANT reader TO team",
    "GRANT team, idle_role TO worker",
    "GRANT idle_role TO has_idle_role",
    "GRANT ALL ON tx1.* TO neighbor",
    r"GRANT ALL ON `T\_1`.* TO wrong_case",
    "GRANT SELECT, PROCESS ON *.* TO dba",
)
