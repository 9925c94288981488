name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:
    inputs:
      command:
        type: string
        default: .ci/run

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 180  # A release runs make test-all here.
    # Debian, because the tests take MySQL from Debian's packages. --init reaps the servers that drills kill.
    # A network partition needs pidfd_getfd, which Docker allows only with SYS_PTRACE.
    container:
      image: python:3.15-bookworm
      options: --init --cap-add SYS_PTRACE
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - name: Let git read the checkout, which belongs to the runner's user
        run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: ${{ inputs.command || '.ci/run' }}
