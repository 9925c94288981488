"""The resize-storage runbook, which grows the data volumes of current and future servers."""
