from steps.backups.dump_format import layout
from steps.backups.dump_format.metadata import TablePlan
from steps.backups.loading.empty_tables import linked_tables


def table(name, *parents):
    keys = "".join(f",\n  CONSTRAINT `k` FOREIGN KEY (`id`) REFERENCES {parent} (`id`)" for parent in parents)
    schema, name = name.split(".")
    return TablePlan(layout.Table(schema, name, []), f"CREATE TABLE `{name}` (\n  `id` int{keys}\n);", "", None, (), 0)


def test_tables_that_could_lock_each_other_share_a_group():
    tables = [
        table("a.child", "`parent`"),
        table("a.alone", "`alone`"),
        table("b.parent"),
        table("b.first", "`absent`"),
        table("b.second", "`absent`"),
        table("c.other", "`a`.`child`"),
        table("a.parent", "`c`.`other`"),
    ]
    assert [[each.name for each in group] for group in linked_tables(tables)] == [
        ["a.child", "c.other", "a.parent"],
        ["a.alone"],
        ["b.parent"],
        ["b.first", "b.second"],
    ]
