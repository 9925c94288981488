"""Switching a group between single-primary and multi-primary mode."""
