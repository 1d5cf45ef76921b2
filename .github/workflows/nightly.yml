name: nightly
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  test-all:
    runs-on: ubuntu-latest
    timeout-minutes: 120
    container:
      image: node:26-bookworm # Debian, with git, a C compiler and npm
      options: --privileged --init # for network namespaces and mounts
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # the releases are built from the history
          persist-credentials: false
      - uses: ./.github/actions/toolchains
      - run: git config --global --add safe.directory "$PWD"
      - run: make test-all
  simulator:
    runs-on: ubuntu-latest
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # the releases are built from the history
          persist-credentials: false
      - uses: actions/setup-go@v5
        with:
          go-version-file: go.mod
      - run: make --keep-going sim-search sim-mutants FIRST_SEED="${GITHUB_RUN_NUMBER}000"
  vulnerabilities:
    uses: ./.github/workflows/vulnerabilities.yml
