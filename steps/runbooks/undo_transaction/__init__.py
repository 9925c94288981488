"""The runbook undo-transaction, which reverses the row changes of transactions on the live cluster."""
