name: changes
on:
  pull_request:
  push:
    branches: [main]
permissions:
  contents: read
jobs:
  ci:
    runs-on: ubuntu-latest
    timeout-minutes: 60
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
      - run: make ci
