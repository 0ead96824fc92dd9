name: toolchains
description: Installs the toolchains of contrib/lib/toolchains.sh in a Debian container.
inputs:
  clients:
    description: Whether to add Go, Java, Maven and Node.js to GCC and Python.
    default: "true"
runs:
  using: composite
  steps:
    - run: apt-get -q update && apt-get -q -y install bzip2 ca-certificates curl
      shell: bash
    - uses: mamba-org/setup-micromamba@v2
      with:
        init-shell: none
    - run: contrib/toolchains /usr/local
      shell: bash
    - if: inputs.clients == 'true'
      uses: actions/setup-go@v6
      with:
        go-version: "1.27"
        cache: false
    - if: inputs.clients == 'true'
      uses: actions/setup-node@v6
      with:
        node-version: "26"
    - if: inputs.clients == 'true'
      uses: actions/setup-java@v5
      with:
        distribution: temurin
        java-version: "25"
    # Debian and conda-forge have only older releases, so Debian's Maven fetches its successor.
    - if: inputs.clients == 'true'
      run: |
        version=3.10.3
        apt-get -q -y --no-install-recommends install maven
        cd "$RUNNER_TEMP"
        mvn -q -B dependency:unpack -DoutputDirectory=/opt \
          -Dartifact="org.apache.maven:apache-maven:$version:tar.gz:bin"
        echo "/opt/apache-maven-$version/bin" >>"$GITHUB_PATH"
      shell: bash
