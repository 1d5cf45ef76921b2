name: release
on:
  push:
    tags: ["v*"]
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
  vulnerabilities:
    uses: ./.github/workflows/vulnerabilities.yml
  image:
    uses: ./.github/workflows/image.yml
  package:
    needs: [test-all, vulnerabilities, image]
    runs-on: ubuntu-latest
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # the releases are built from the history
          persist-credentials: false
      - uses: actions/setup-go@v5
        with:
          go-version: "1.27" # its newest patch release; go.mod names the oldest, which lacks the security fixes
          check-latest: true
      - run: make package VERSION="${GITHUB_REF_NAME#v}"
      - run: gh release create "$GITHUB_REF_NAME" --draft --verify-tag --notes "See CHANGELOG.md." dist/*
        env:
          GH_TOKEN: ${{ github.token }}
