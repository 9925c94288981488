"""Reads the state of a cluster from its members and pods, and keeps the tables in which runs record their own."""
