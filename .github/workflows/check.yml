name: check
on:
  push:
    branches: [main]
  pull_request:
permissions:
  contents: read
concurrency:
  group: check-${{ github.ref }}
  cancel-in-progress: true

jobs:
  check:
    strategy:
      fail-fast: false
      matrix:
        debian: ["12", "13"]
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    container:
      image: debian:${{ matrix.debian }}
      # The tests create namespaces, and need a process 1 that reaps orphans.
      options: --privileged --init
    steps:
      # Without git, the checkout would not be a repository.
      - run: apt-get -q update && apt-get -q -y install bzip2 ca-certificates curl git
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - run: git config --global --add safe.directory "$PWD"
      # contrib/peers needs these two, which Debian lacks or has in too old a version.
      - uses: actions/setup-go@v5
        with:
          go-version-file: contrib/clients/go/regentgrpc/go.mod
          cache: false
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - if: github.event_name == 'pull_request'
        run: contrib/check --ci
      - if: github.event_name == 'push'
        run: contrib/check --full
