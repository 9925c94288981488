"""Interprets the parameters of templates and the nodes of Workflows, for the commands and the local platform."""
