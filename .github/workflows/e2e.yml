name: End-to-end tests

on:
  schedule:
    - cron: "47 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  e2e:
    strategy:
      fail-fast: false
      matrix:
        include:
          - {tier: main, versions: 8.4.13, delegation: "no"}
          - {tier: full, versions: 9.7.4, delegation: "yes"}
    runs-on: ubuntu-24.04
    timeout-minutes: 350
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-python@v7
        with:
          python-version-file: .python-version
      - name: Unload the AppArmor profile of the runner's MySQL, which would also confine the servers in kind
        run: |
          if sudo grep -q mysqld /sys/kernel/security/apparmor/profiles; then
            sudo apparmor_parser -R /etc/apparmor.d/usr.sbin.mysqld
          fi
      - run: make cluster
      - name: Install the program argo, which serves the UI for the tests in a browser
        if: matrix.tier == 'full'
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          version=$(.venv/bin/python -c 'from tiphys.install.upstream import WORKFLOWS; print(WORKFLOWS.version)')
          cd "$RUNNER_TEMP"
          gh release download "$version" --repo argoproj/argo-workflows \
            --pattern argo-linux-amd64.gz --pattern argo-workflows-cli-checksums.txt
          sha256sum --check --ignore-missing argo-workflows-cli-checksums.txt
          gunzip argo-linux-amd64.gz
          sudo install argo-linux-amd64 /usr/local/bin/argo
          echo "$CHROMEWEBDRIVER" >>"$GITHUB_PATH"
      - run: >-
          make e2e KUBECONFIG="$HOME/.kube/config" DRAIN=yes STOP_OPERATOR=yes TIER=${{ matrix.tier }} VERSIONS=${{ matrix.versions }}
          DELEGATION=${{ matrix.delegation }}
      - name: Show the table of results
        if: ${{ !cancelled() }}
        run: cat build/e2e/*/results.md >>"$GITHUB_STEP_SUMMARY"
      - uses: actions/upload-artifact@v7
        if: ${{ !cancelled() }}
        with:
          name: e2e-${{ matrix.tier }}
          path: build/e2e
