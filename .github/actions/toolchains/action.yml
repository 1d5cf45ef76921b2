name: toolchains
description: Installs the languages that the tests need and the container node:26-bookworm lacks.
runs:
  using: composite
  steps:
    - uses: actions/setup-go@v5
      with:
        go-version-file: go.mod
    - uses: actions/setup-java@v5
      with:
        distribution: temurin
        java-version: "25"
    - name: Install Maven
      shell: bash
      env:
        VERSION: 3.10.3
      run: |
        curl -fsS --retry 3 -o /tmp/maven.tar.gz "https://archive.apache.org/dist/maven/maven-3/$VERSION/binaries/apache-maven-$VERSION-bin.tar.gz"
        tar xzf /tmp/maven.tar.gz -C /opt
        echo "/opt/apache-maven-$VERSION/bin" >>"$GITHUB_PATH"
    # The builds of actions/setup-python are for the runner's Ubuntu, whose C library is newer than Debian 12's.
    - uses: astral-sh/setup-uv@v7
    - name: Install the Python of .python-version
      shell: bash
      run: |
        uv python install
        dirname "$(uv python find)" >>"$GITHUB_PATH"
