"""The fault that drains a node, and the checks that protect the clusters on that node."""
