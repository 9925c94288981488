"""Helpers that build the templates in the parent package from steps and declarations."""
