"""The transactions, locks and lock waits of a cluster's sessions."""
