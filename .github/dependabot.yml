version: 2
updates:
  - package-ecosystem: gomod
    directories:
      - /
      - /bench/peers
      - /examples/kubernetes/check
      - /node/admin/browsertest
      - /node/discovery/grpcresolver
      - /node/etcdapi
      - /node/etcdapi/conformance
      - /node/fence/sqltest
      - /node/internal/client/forward/librarytest
      - /node/oteltrace
    schedule:
      interval: weekly
    groups:
      go: # The modules build against each other, so they change together.
        patterns: ["*"]
        # Tests fail until a new version of these has been checked, so each gets its own pull request.
        exclude-patterns:
          - github.com/cockroachdb/pebble/v2
          - github.com/hashicorp/memberlist
          - github.com/lni/*
    ignore:
      # dragonboat compiles only with the pinned commit of Pebble v1. Pebble v2 is another module.
      - dependency-name: github.com/cockroachdb/pebble
      - dependency-name: github.com/oarlock/oarlock

  - package-ecosystem: github-actions
    directory: /
    schedule:
      interval: monthly
