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
# The runner chooses the number of workers from the cores and the memory. ARGS goes to pytest.
RUN = MAKE='$(MAKE)' python -m tests.help.suite.runner
SOAK = pytest -m soak --hypothesis-profile soak $(ARGS)

.DEFAULT_GOAL := help
.PHONY: help setup demo cluster programs tools soak-programs mysql test test-all test-older unit servers scenarios
.PHONY: soak soak-servers soak-scenarios e2e e2e-parts lint format render docs bench ci clean

help: ## Show this list
	@awk -F ':.*## ' '/^[a-z0-9-]+:.*## / {printf "  make %-17s %s\n", $$1, $$2}' $(MAKEFILE_LIST)

setup: $(VENV)/.ready ## Create .venv from the locked dependencies

C_TYPES := $(wildcard steps/*/*.pxd steps/*/*/*.pxd steps/*/*/*/*.pxd)

$(VENV)/.ready: requirements.lock requirements-uv.lock pyproject.toml setup.py $(C_TYPES) $(C_TYPES:.pxd=.py)
	@$(PYTHON) -c 'import sys; v = sys.version_info; sys.exit(v < (3, 15) and "Python 3.15 or newer is needed, this is %d.%d: call make with PYTHON=/path/to/python3.15" % v[:2])'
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

programs: setup ## Download or build the programs that tests need, unless they are in the cache
	@$(MAKE) --no-print-directory -j2 mysql tools

tools: setup
	@python -m tests.help.programs.needed_programs

soak-programs: programs
	@python -m tests.help.programs.needed_programs minio mc

mysql: setup
	@python -m tiphys.local.mysql.packages

test: setup ## The quick tier of the tests (TESTS=PATH runs all tiers of a folder or file, MYSQL=8.4 selects that server)
	@$(RUN) $(if $(TESTS),$(addprefix --path ,$(TESTS)),--tier quick --minutes 9) -- $(ARGS)

test-all: setup ## All tiers, and then make test-older
	@$(RUN) --older also $(if $(TESTS),$(addprefix --path ,$(TESTS)),--minutes 130) -- $(ARGS)

test-older: setup ## The tests of all tiers that are marked both_versions, on MySQL 8.4
	@$(RUN) --older only $(addprefix --path ,$(TESTS)) -- $(ARGS)

unit: setup ## Tests that use no processes or sockets
	@$(RUN) --path tests/unit -- $(ARGS)

servers: setup ## All tiers of the tests with real MySQL, S3 and parts of the platform
	@$(RUN) --path tests/servers -- $(ARGS)

scenarios: setup ## All tiers of the tests that run complete runbooks on the local platform
	@$(RUN) --path tests/scenarios -- $(ARGS)

soak: soak-programs ## Long and randomized tests
	@$(MAKE) --no-print-directory -j2 --keep-going --assume-old programs --assume-old soak-programs soak-scenarios soak-servers

soak-servers: soak-programs ## The unit and server tests of make soak (ARGS='-k binlog' selects)
	@$(SOAK) -n $(or $(WORKERS),5) --dist loadgroup --no-loadscope-reorder --max-worker-restart 0 tests/unit tests/servers

soak-scenarios: soak-programs ## The scenarios of make soak
	@$(SOAK) tests/scenarios 2>&1 | { trap '' INT; sed -u 's/^/scenarios | /'; }

# These options count only on the command line, so that the environment cannot select a cluster or allow a drain.
given = $(if $(findstring command,$(origin $1)),$($1),$2)

e2e: setup ## Run the runbooks on a cluster with Argo and the operator: make e2e KUBECONFIG=... (docs/end-to-end.md)
	@exec python -m tests.help.e2e.runner --kubeconfig '$(call given,KUBECONFIG)' --tier '$(call given,TIER,main)' \
		--step-image '$(call given,STEP_IMAGE)' --versions '$(call given,VERSIONS,9.7.4)' \
		--storage-class '$(call given,STORAGE_CLASS)' --drain '$(call given,DRAIN,no)' \
		--bucket '$(call given,BUCKET)' --s3-endpoint '$(call given,S3_ENDPOINT)' --s3-region '$(call given,S3_REGION)' \
		--lose-node '$(call given,LOSE_NODE)' --return-node '$(call given,RETURN_NODE)' --events '$(call given,EVENTS,yes)' \
		--wordpress-image '$(call given,WORDPRESS_IMAGE)' --previous '$(call given,PREVIOUS)' \
		--stop-operator '$(call given,STOP_OPERATOR,no)' --delegation '$(call given,DELEGATION,no)' -- $(ARGS)

e2e-parts: setup ## Test evictions and the installer on a cluster, and drain a node: make e2e-parts KUBECONFIG=...
	@TIPHYS_E2E_KUBECONFIG='$(call given,KUBECONFIG)' pytest --all-tiers tests/cluster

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

bench: setup ## Run each benchmark that starts its own servers, at a small size
	python bench/page.py --small

# The tests get SIGTERM first, so that fixtures can stop their processes.
ci: lint docs ## Run the linters, make docs, the manifest check, make test with the slow tests, and their part for MySQL 8.4
	@tiphys render --check
	@timeout --foreground --verbose --kill-after=3m 60m env $(RUN) --tier ci --older also --minutes 15 -- $(ARGS)

clean: ## Remove the Python environment and its caches
	@rm -rf $(VENV) .mypy_cache .ruff_cache .pytest_cache .import_linter_cache build dist *.egg-info
	@find steps -name '*.so' -delete
