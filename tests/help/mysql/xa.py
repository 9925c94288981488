"""Statements for XA transactions."""


def prepare(*changes, xid="'x'"):
    return f"XA START {xid}", *changes, f"XA END {xid}", f"XA PREPARE {xid}"


def committed(*changes, xid="'x'"):
    return *prepare(*changes, xid=xid), f"XA COMMIT {xid}"


def rolled_back(*changes, xid="'x'"):
    return *prepare(*changes, xid=xid), f"XA ROLLBACK {xid}"
