"""The declaration of `archive-binlogs`."""

from steps.runbook import Declaration, Lock

RUNBOOK = Declaration(name="archive-binlogs", lock=Lock("binlogs-{cluster}"), limited=False, account="tiphys-binlogs")
