"""Tests of the options that the `initmysql` stand-in uses to initialize a data directory."""

from tiphys.local.containers.initmysql import initial_settings


def test_explicit_defaults_need_no_template_of_their_own(tmp_path):
    (tmp_path / "my.cnf").write_text("[mysqld]\ninnodb_page_size=16384\nlower_case_table_names=1\n")
    assert initial_settings(str(tmp_path)) == ["lower_case_table_names=1"]
