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
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    # The same container as in ci.yml.
    container:
      image: python:3.11-bookworm
      options: --init --cap-add SYS_PTRACE
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
          fetch-depth: 0  # One test runs the code of earlier releases.
      - name: Let git read the checkout, which belongs to the runner's user
        run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: make ${{ matrix.target }}
