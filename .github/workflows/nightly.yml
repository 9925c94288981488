name: Nightly tests

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  tests:
    strategy:
      fail-fast: false
      matrix:
        target: [test-all, soak-servers, soak-scenarios]
        libraries: [locked]
        include:
          - {target: test, libraries: newest}
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    # The same container as in ci.yml.
    container:
      image: python:3.15-bookworm
      options: --init --cap-add SYS_PTRACE
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
          fetch-depth: 0  # One test runs the code of earlier releases.
      - name: Let git read the checkout, which belongs to the runner's user
        run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - name: Install the newest libraries that pyproject.toml allows, as an installation of the tool does
        if: matrix.libraries == 'newest'
        run: |
          make setup
          .venv/bin/uv pip install --python .venv/bin/python --upgrade --no-build-isolation --editable .
      - run: make ${{ matrix.target }}
