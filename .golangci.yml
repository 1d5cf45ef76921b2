# What golangci-lint looks for, run by `make lint`. Sizes, comments and imports
# are held by test/tidy_test.go and test/layers_test.go.
version: "2"
run:
  timeout: 10m
linters:
  default: none
  enable:
    # bugs
    - bodyclose
    - durationcheck
    - errorlint
    - govet
    - ineffassign
    - nilnesserr
    - reassign
    - staticcheck
    - unused
    # characters that are not what they look like
    - asciicheck
    - bidichk
    # plainness
    - gocheckcompilerdirectives
    - misspell
    - nolintlint
    - unconvert
    - usetesting
  settings:
    misspell:
      ignore-rules: [mosquitto]
    errorlint:
      # Errors of a function that wraps nothing are compared and asserted as what
      # they are; what is passed on must be wrapped.
      comparison: false
      asserts: false
    govet:
      enable-all: true
      disable:
        - fieldalignment # order by meaning; sizes that matter have a test
        - shadow # err in an inner if is the common form
    nolintlint:
      require-explanation: true
      require-specific: true
    staticcheck:
      checks: ["all", "-ST1000", "-ST1003", "-ST1016", "-ST1020", "-ST1021", "-ST1022", "-QF*"]
  exclusions:
    rules:
      # A test's error ends in a log.
      - path: _test\.go
        linters: [errorlint]
formatters:
  enable:
    - gofmt
