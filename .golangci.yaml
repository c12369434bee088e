version: "2"

run:
  timeout: 12m
  tests: true
  build-tags: [integration, nightly]

linters:
  default: none
  enable:
    - bodyclose
    - errcheck
    - govet
    - ineffassign
    - misspell
    - nolintlint
    - revive
    - staticcheck
    - unconvert
    - unused
  settings:
    govet:
      enable-all: true
      disable:
        - fieldalignment # order of fields is for readers
        - shadow         # err in an inner scope is idiomatic
    nolintlint:
      require-explanation: true
      require-specific: true
    revive:
      rules:
        - name: exported
          arguments: [disableStutteringCheck]
        - name: package-comments
        - name: error-naming
        - name: context-as-argument
    staticcheck:
      checks:
        - all
        - -ST1000 # revive's package-comments says it
        - -ST1003 # names follow the Raft papers in places
        - -QF1001 # De Morgan is a matter of taste
        - -QF1008 # naming the embedded field can be clearer
  exclusions:
    generated: lax
    rules:
      - path: (_test\.go|transporttest/)
        linters: [errcheck]
      # The bodies of recorded responses are in memory.
      - path: node/fence/http_test\.go
        linters: [bodyclose]
      # Closing what is being given up has no error worth an action; where a Close makes data durable, reviews look.
      - text: Error return value of .*\.Close. is not checked
        linters: [errcheck]

formatters:
  enable:
    - gofmt
  exclusions:
    generated: lax

issues:
  max-issues-per-linter: 0
  max-same-issues: 0
