# Each target installs what it needs. `make help` lists the targets.
PYTHON ?= python3
VENV := .venv
BIN := $(VENV)/bin
SHELL := /bin/bash
.SHELLFLAGS := -o pipefail -c
unexport PYTHONDONTWRITEBYTECODE
export PATH := $(CURDIR)/$(BIN):$(PATH)
# MYSQL counts only on the command line, because other tools use that name for the path of the client.
ifeq ($(origin MYSQL),command line)
export TIPHYS_MYSQL := $(MYSQL)
endif
# Only CI retries tests. The retry plugin makes each test in a worker wait 40 ms for the main process.
PYTEST := pytest -p no:rerunfailures
# In CI, pytest has a time limit. It gets SIGTERM first, so that fixtures can stop their processes. One failed test per
# run may pass on a retry; `make ci` fails if there is a second one.
CI_PYTEST := timeout --foreground --verbose --signal=TERM --kill-after=3m 55m \
	pytest --reruns 1 --rerun-show-tracebacks --max-suite-reruns 2 --durations 10
RERUNS := $(CURDIR)/$(VENV)/reruns
SKIPS := $(CURDIR)/$(VENV)/skips
# More workers than cores, because server tests mostly wait. tests/servers/conftest.py groups and orders the files.
WORKERS ?= 5
GROUPED := --dist loadgroup --no-loadscope-reorder --max-worker-restart 0
PARALLEL = -n $(WORKERS) $(GROUPED)
UNIT_PARALLEL := -n auto --maxprocesses 4 --dist loadfile
prefixed = 2>&1 | { trap '' INT; sed -u 's/^/$(1) | /'; }
PREFIXED := $(call prefixed,scenarios)
MARKS := not soak
SUITES := unit process-suites
# The scenarios run before the server tests. Together, they overload two cores, and the probes of drills time out.
SUITE_JOBS ?= 1
SOAK = $(PYTEST) -m soak --hypothesis-profile soak $(ARGS)

.DEFAULT_GOAL := help
.PHONY: help setup demo cluster programs soak-programs mysql test test-older process-suites unit servers scenarios
.PHONY: soak soak-servers soak-scenarios e2e lint format render docs bench ci clean

help: ## Show this list
	@awk -F ':.*## ' '/^[a-z0-9-]+:.*## / {printf "  make %-14s %s\n", $$1, $$2}' $(MAKEFILE_LIST)

setup: $(VENV)/.ready ## Create .venv from the locked dependencies

$(VENV)/.ready: requirements.lock requirements-uv.lock pyproject.toml
	@$(PYTHON) -c 'import sys; v = sys.version_info; sys.exit(v < (3, 11) and "Python 3.11 or newer is needed, this is %d.%d: call make with PYTHON=/path/to/python3.11" % v[:2])'
	@test -x $(BIN)/python || $(PYTHON) -m venv $(VENV) || { rm -rf $(VENV); echo "python3 -m venv does not work here: on Debian, apt-get install python3-venv" >&2; exit 1; }
	@echo "Installing the locked dependencies into $(VENV)"
	@$(BIN)/python -m pip install --quiet --disable-pip-version-check --require-hashes -r requirements-uv.lock
	@$(BIN)/uv pip sync --quiet --python $(BIN)/python --require-hashes requirements.lock
	@$(BIN)/uv pip install --quiet --python $(BIN)/python --no-deps --no-build-isolation -e .
	@touch $@

demo: setup ## Crash a primary and measure the failover (KEEP=1 keeps the platform, MYSQL=8.4 selects that server)
	@tiphys demo $(if $(KEEP),--keep)

cluster: setup ## Create a kind cluster with Argo and MySQL Operator
	@python -m tiphys.install.kind

programs: mysql ## Download or build the programs that tests need, unless they are in the cache
	@python -m tests.help.programs.needed_programs install

soak-programs: programs
	@python -m tests.help.programs.needed_programs install minio mc

mysql: setup
	@python -m tiphys.local.mysql.packages

# The unit tests run in one process next to the other tests, because each additional process collects them again.
test: setup ## All tests except those marked soak (MYSQL=8.4 selects that server, TIPHYS_PARTIAL=1 accepts missing programs)
	@rm -f $(SKIPS)
	@export TIPHYS_SKIPS=$(SKIPS); \
	$(MAKE) --no-print-directory -j2 $(SUITES) UNIT_PARALLEL= UNIT_OUTPUT='$$(call prefixed,unit)'; \
	status=$$?; python -m tests.help.programs.needed_programs report && exit $$status

test-older: ## The part of make test that CI repeats on MySQL 8.4
	@$(MAKE) --no-print-directory test MYSQL=8.4 SUITES=process-suites MARKS='both_versions and not soak'

process-suites: programs
	@$(MAKE) --no-print-directory -j$(SUITE_JOBS) --keep-going --assume-old programs scenarios servers

# Unit tests are never retried, not even in CI. They start no server, so they do not wait for the one that MYSQL selects.
unit: setup ## Quick tests that use no processes or sockets
	@TIPHYS_MYSQL= pytest $(UNIT_PARALLEL) -p no:rerunfailures -m 'not soak' $(ARGS) tests/unit $(UNIT_OUTPUT)

servers: programs ## Tests with real MySQL, S3 and parts of the platform
	@$(PYTEST) $(PARALLEL) -m '$(MARKS)' $(ARGS) tests/servers

# Two workers with a platform each. tests/scenarios/conftest.py assigns the tests to them.
scenarios: programs ## Complete runbooks on the local platform
	@$(PYTEST) -n 2 $(GROUPED) -m '$(MARKS)' $(ARGS) tests/scenarios $(PREFIXED)

soak: soak-programs ## Long and randomized tests
	@$(MAKE) --no-print-directory -j2 --keep-going --assume-old programs --assume-old soak-programs soak-scenarios soak-servers

soak-servers: soak-programs ## The unit and server tests of make soak (ARGS='-k binlog' selects)
	@$(SOAK) $(PARALLEL) tests/unit tests/servers

soak-scenarios: programs ## The scenarios of make soak
	@$(SOAK) tests/scenarios $(PREFIXED)

# These tests drain a node, so KUBECONFIG counts only if it is given on the command line.
e2e: setup ## Test on a real cluster and drain a node: make e2e KUBECONFIG=...
	@TIPHYS_E2E_KUBECONFIG='$(if $(findstring command,$(origin KUBECONFIG)),$(KUBECONFIG))' $(PYTEST) tests/cluster

lint: setup ## Check style, types and import layers
	@ruff check .
	@ruff format --check .
	@mypy
	@lint-imports

format: setup ## Format the code
	@ruff format .
	@ruff check --fix .

render: setup ## Write manifests/ and charts/ from workflows/, eventsources/ and sensors/
	@tiphys render

docs: setup ## Build the manual in build/site, and fail on a broken link or anchor
	@mkdocs build

bench: setup ## Run the benchmarks (needs tiphys up and a cluster named demo)
	@for file in bench/*.py; do python $$file || exit 1; done

ci: lint docs ## Run the linters, make docs, the manifest check, make test and make test-older, as CI does
	@tiphys render --check
	@rm -f $(RERUNS)
	@TIPHYS_RERUNS=$(RERUNS) $(MAKE) --no-print-directory test PYTEST='$(CI_PYTEST)'
	@TIPHYS_RERUNS=$(RERUNS) $(MAKE) --no-print-directory test-older PYTEST='$(CI_PYTEST)'
	@! [ -f $(RERUNS) ] || [ $$(wc -l < $(RERUNS)) -le 1 ] || { echo "These tests passed only on a retry:"; cat $(RERUNS); exit 1; }

clean: ## Remove the Python environment and its caches
	@rm -rf $(VENV) .mypy_cache .ruff_cache .pytest_cache .import_linter_cache build dist *.egg-info
