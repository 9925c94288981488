"""Runs that do not advance: steps on lost nodes, steps that hang, and the runs that wait for them."""
