# The nightly and release workflows call this one too, because a vulnerability can become known without any change here.
name: vulnerabilities
on:
  pull_request:
  workflow_call:
permissions:
  contents: read
jobs:
  govulncheck:
    runs-on: ubuntu-latest
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: actions/setup-go@v5
        with:
          go-version: "1.27" # as for the packages in release.yml, because the standard library is checked too
          check-latest: true
      - run: make vulnerabilities
