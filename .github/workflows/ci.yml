name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  test:
    runs-on: ubuntu-latest
    timeout-minutes: 40
    strategy:
      fail-fast: false
      matrix:
        part: [static, test, compat, race]
    # .ci/run installs Debian's packages as root, and the fault lab creates network namespaces.
    container:
      image: golang:1.26-bookworm
      options: --init --privileged
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # The compatibility guards build the releases.
          persist-credentials: false
      - run: chown -R root . # Git refuses a repository of another user.
      - uses: actions/cache@v4
        with:
          path: |
            /go/pkg/mod
            ~/.cache/go-build
            ~/.cache/golangci-lint
            .ci/tools
          key: ${{ matrix.part }}-${{ hashFiles('**/go.sum', '.ci/run') }}-${{ github.sha }}
          restore-keys: ${{ matrix.part }}-${{ hashFiles('**/go.sum', '.ci/run') }}-
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - run: .ci/run ${{ matrix.part }}

  vulnerabilities:
    runs-on: ubuntu-latest
    timeout-minutes: 15
    container: golang:1.26-bookworm
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: chown -R root .
      - run: go install golang.org/x/vuln/cmd/govulncheck@latest
      - run: govulncheck ./...
      - run: govulncheck -C node/discovery/grpcresolver ./...
      - run: govulncheck -C node/oteltrace ./...
      - run: govulncheck -C node/etcdapi ./...
