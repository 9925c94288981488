"""Tests of the precedence of masking rules, and of the masks that miss their column."""

from dataclasses import replace

import pytest

from steps.core.errors import Refused
from tests.help.backups.masks import dump_of, masked_plan

ID = {"id": "int NOT NULL"}
CUSTOMERS = ID | {"mail": "varchar(80) DEFAULT NULL", "salary": "int DEFAULT NULL"}
SHOP = dump_of({"shop.customers": CUSTOMERS, "crm.Customers": CUSTOMERS, "crm.notes": ID})
SELECTIONS = {
    "whole": SHOP,
    "schema": replace(SHOP, whole=False, schemas=SHOP.schemas[:1]),
    "table": replace(SHOP, whole=False, schemas=(replace(SHOP.schemas[0], partial=True),)),
}
NAMED = "shop.customers: {id: keep, mail: email, salary: hash}\ncrm: no-rows\n"


def masks_of(plan):
    return {each.name: sorted(each.masks) if each.rows else "no rows" for each in plan.plan.tables}


@pytest.mark.parametrize("selection", SELECTIONS)
@pytest.mark.parametrize(
    ("rules", "message"),
    [
        ('"*": keep\n"*.CUSTOMERS": {mail: email}', r"no table \*.CUSTOMERS"),
        ('"*": keep\nShop.customers: {mail: email}', "no table Shop.customers"),
        ('"*": keep\ncustomers: {mail: email}', "no table customers"),
        ("shop.*: keep\ncrm: no-rows\nshop.Customers: {mail: email}", "no table shop.Customers"),
        ('"*": keep\nshop.custmers: {mial: email}', "no table shop.custmers"),
        ('"*": keep\nshop.custmers: no-rows', "no table shop.custmers"),
        ('"*": {id: keep, mail: keep, salary: keep}\nshop.Customers: {mail: email}', "no table shop.Customers"),
        ('keep-types: [number]\n"*": {mail: email}\n"*.custmers": {salary: hash}', r"no table \*.custmers"),
        ("shop.customers: keep\nshop.Customers: no-rows\ncrm: no-rows", "no table shop.Customers"),
        ('"*": keep\nshop.customers: {mial: email}', "has no column mial"),
        ("shop.customers: keep\ncrm.*: no-rows\ncrm.notes: {id: keep, mail: email}", "such as shop.customers.mail"),
        ('"*": keep\n"*.Customers": {mail: email}', "misses shop.customers only because of its letter case"),
        ('"*": keep\n"*.Cust*": no-rows', "misses shop.customers only because of its letter case"),
    ],
)
def test_mask_that_misses_a_kept_column_is_refused_whatever_is_selected(selection, rules, message):
    with pytest.raises(Refused, match=message):
        masked_plan(SELECTIONS[selection], rules, SHOP)


@pytest.mark.parametrize(
    "rules",
    [
        NAMED + "shop.future: {mail: email}",
        NAMED.replace("salary: hash", "salary: hash, future: hash"),
        'shop.customers: {mail: email, salary: hash}\ncrm.Customers: {mail: email}\n"*": keep',
        "shop.customers: {id: keep, mail: email, salary: hash}",
    ],
    ids=["future table", "future column", "mask of another schema", "no rules for another schema"],
)
def test_rules_that_cannot_leak_are_accepted(rules):
    assert masks_of(masked_plan(SELECTIONS["schema"], rules, SHOP)) == {"shop.customers": ["mail", "salary"]}


@pytest.mark.parametrize(
    ("rules", "settings"),
    [
        ('"shop.log_*": no-rows\nshop.log_settings: keep', []),
        ('"*": no-rows\nshop.log_settings: {id: hash}', ["id"]),
        ("shop: no-rows\nshop.log_settings: keep", []),
        ('shop: keep\n"shop.log_*": no-rows', "no rows"),
        ('"shop.log_s*": keep\n"*": no-rows', "no rows"),
    ],
)
def test_only_the_name_of_a_table_overrides_no_rows(rules, settings):
    plan = masked_plan(dump_of({"shop.log_2026": ID, "shop.log_settings": ID}), rules)
    assert masks_of(plan) == {"shop.log_2026": "no rows", "shop.log_settings": settings}
    assert plan.empty == [name for name, masks in masks_of(plan).items() if masks == "no rows"]


def test_name_of_a_schema_does_not_override_a_mask():
    rules = 'shop: {id: keep, mail: keep, salary: keep}\n"*.customers": {mail: email}'
    assert masks_of(masked_plan(dump_of({"shop.customers": CUSTOMERS}), rules)) == {"shop.customers": ["mail"]}
