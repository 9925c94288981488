# Every target does its own set-up. `make help` lists them.
PYTHON ?= python3
VENV := .venv
BIN := $(VENV)/bin
SHELL := /bin/bash
.SHELLFLAGS := -o pipefail -c
unexport PYTHONDONTWRITEBYTECODE
export PATH := $(CURDIR)/$(BIN):$(PATH)
PYTEST := pytest
# CI ends by itself, with a word, long before anybody's patience does: TERM first, so that fixtures stop what they
# started. One test that fails gets one more try in all of a run; a second such test is a race to mend.
CI_PYTEST := timeout --foreground --verbose --signal=TERM --kill-after=3m 40m \
	pytest --reruns 1 --rerun-show-tracebacks --max-suite-reruns 2 --durations 10
RERUNS := $(CURDIR)/$(VENV)/reruns
# More workers than cores, because server tests mostly wait. tests/servers/conftest.py groups and orders the files.
WORKERS ?= 4
PARALLEL = -n $(WORKERS) --dist loadgroup --no-loadscope-reorder --max-worker-restart 0
PREFIXED := 2>&1 | { trap '' INT; sed -u 's/^/scenarios | /'; }
SOAK = $(PYTEST) -m soak --hypothesis-profile soak $(ARGS)

.DEFAULT_GOAL := help
.PHONY: help setup demo cluster programs test unit servers scenarios soak soak-servers soak-scenarios
.PHONY: e2e lint format render bench ci clean

help: ## Show this list
	@awk -F ':.*## ' '/^[a-z0-9-]+:.*## / {printf "  make %-14s %s\n", $$1, $$2}' $(MAKEFILE_LIST)

setup: $(VENV)/.ready ## Make .venv from the locked dependencies

$(VENV)/.ready: requirements.lock requirements-uv.lock pyproject.toml
	@$(PYTHON) -c 'import sys; v = sys.version_info; sys.exit(v < (3, 11) and "Python 3.11 or newer is needed, this is %d.%d: call make with PYTHON=/path/to/python3.11" % v[:2])'
	@test -x $(BIN)/python || $(PYTHON) -m venv $(VENV) || { rm -rf $(VENV); echo "python3 -m venv does not work here: on Debian, apt-get install python3-venv" >&2; exit 1; }
	@echo "Installing the locked dependencies into $(VENV)"
	@$(BIN)/python -m pip install --quiet --disable-pip-version-check --require-hashes -r requirements-uv.lock
	@$(BIN)/uv pip sync --quiet --python $(BIN)/python --require-hashes requirements.lock
	@$(BIN)/uv pip install --quiet --python $(BIN)/python --no-deps --no-build-isolation -e .
	@touch $@

demo: setup ## One webhook, one measured failover (KEEP=1 leaves it running)
	@tiphys demo $(if $(KEEP),--keep)

cluster: setup ## A cluster in Docker, by kind, with Argo and MySQL Operator
	@python -m tiphys.install.kind

# Before the tests: the build has the lowest priority and would starve beside them. Without it, its tests are skipped.
programs: setup ## Download MySQL and build versitygw, unless they are there
	@command -v versitygw >/dev/null || python -m tiphys.local.s3.build >/dev/null & \
		python -m tiphys.local.mysql.packages && wait

# Side by side, since they mostly wait; lines of all but the first carry a mark.
test: setup ## All that a change needs, without what is marked soak
	@$(MAKE) --no-print-directory -j2 unit programs
	@$(MAKE) --no-print-directory -j2 --assume-old programs servers scenarios

# Never retried. The plugin for retries would make each test in a worker wait 40 ms for the main process.
unit: setup ## The quick tests only: no process, no socket
	@pytest -n auto --maxprocesses 4 --dist loadfile -p no:rerunfailures -m 'not soak' $(ARGS) tests/unit

servers: programs ## Real servers, a few at a time: MySQL, S3, parts of the platform
	@$(PYTEST) $(PARALLEL) -m 'not soak' $(ARGS) tests/servers

scenarios: programs ## Whole runbooks: real MySQL, Router and S3
	@$(PYTEST) -m 'not soak' $(ARGS) tests/scenarios $(PREFIXED)

soak: programs ## What takes long or is another each time: kills, random tables, chaos
	@$(MAKE) --no-print-directory -j2 --keep-going --assume-old programs soak-scenarios soak-servers

soak-servers: programs ## The part of make soak that runs in workers (ARGS='-k binlog' selects)
	@$(SOAK) $(PARALLEL) tests/unit tests/servers

soak-scenarios: programs ## The part in tests/scenarios, in order on one platform
	@$(SOAK) tests/scenarios $(PREFIXED)

# Only a cluster that was named here: one that a person's KUBECONFIG happens to name must not lose a node to tests.
e2e: setup ## Against a real cluster, whose first node is drained: make e2e KUBECONFIG=...
	@TIPHYS_E2E_KUBECONFIG='$(if $(findstring command,$(origin KUBECONFIG)),$(KUBECONFIG))' $(PYTEST) tests/cluster

lint: setup ## Style, types, layers between folders
	@ruff check .
	@ruff format --check .
	@mypy
	@lint-imports

format: setup ## Bring the code into the project's format
	@ruff format .
	@ruff check --fix .

render: setup ## Write manifests/ from workflows/, eventsources/ and sensors/
	@tiphys render

bench: setup ## Measure, one JSON line each (needs tiphys up and a cluster demo)
	@for file in bench/*.py; do python $$file || exit 1; done

ci: lint ## What CI runs: lint, manifests, and make test
	@tiphys render --check
	@rm -f $(RERUNS)
	@TIPHYS_RERUNS=$(RERUNS) $(MAKE) --no-print-directory test PYTEST='$(CI_PYTEST)'
	@! [ -f $(RERUNS) ] || [ $$(wc -l < $(RERUNS)) -le 1 ] || { echo "Passed at a second try only:"; cat $(RERUNS); exit 1; }

clean: ## Remove the Python environment and its caches
	@rm -rf $(VENV) .mypy_cache .ruff_cache .pytest_cache .import_linter_cache build dist *.egg-info
