name: Nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  list:
    runs-on: ubuntu-latest
    timeout-minutes: 5
    outputs:
      kinds: ${{ steps.list.outputs.kinds }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - id: list
        run: echo "kinds=$(make nightly-list | jq -Rnc '[inputs]')" >>"$GITHUB_OUTPUT"

  check:
    name: ${{ matrix.kind }}
    needs: list
    runs-on: ubuntu-latest
    timeout-minutes: 50
    strategy:
      fail-fast: false
      matrix:
        kind: ${{ fromJSON(needs.list.outputs.kinds) }}
    # The fault lab and the Kubernetes tests create network namespaces.
    container:
      image: golang:1.26-bookworm
      options: --init --privileged
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # The compatibility guards build the releases.
          persist-credentials: false
      - run: chown -R root . # Git refuses a repository of another user.
      - run: apt-get update && apt-get install -y --no-install-recommends chromium iproute2 nftables prometheus
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - run: make nightly-${{ matrix.kind }}
      - uses: actions/upload-artifact@v4
        if: failure()
        with:
          name: logs-${{ matrix.kind }}
          path: |
            /tmp/oarlock-nightly.*
            /tmp/oarlock-chaos-*
            **/testdata/fuzz/**
