# Builds and tests the release artifacts, and attaches them to the run. It publishes nothing.
name: release
on:
  push:
    tags: ["v*"]
  workflow_dispatch:
permissions:
  contents: read

jobs:
  packages:
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
        debian: ["12", "13"]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 120
    container:
      image: debian:${{ matrix.debian }}
      # The fresh roots and the tests need mounts and namespaces, and a process 1 that reaps
      # orphans. systemd-nspawn, which tests the packages, expects /run to be in memory.
      options: --privileged --init --tmpfs /run
    steps:
      # Without git, the checkout would not be a repository.
      - run: apt-get -q update && apt-get -q -y install ca-certificates git
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - run: git config --global --add safe.directory "$PWD"
      # systemd-nspawn also needs a machine ID, which the image lacks.
      - run: tr -d - </proc/sys/kernel/random/uuid >/etc/machine-id
      - run: contrib/release --test --verify
      - uses: actions/upload-artifact@v4
        with:
          name: debian-${{ matrix.debian }}-${{ runner.arch }}
          path: build/dist

  image:
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - run: contrib/release image
      - run: docker run --rm "$(docker images regent --format '{{.ID}}')" demo --exit
      - uses: actions/upload-artifact@v4
        with:
          name: image-${{ runner.arch }}
          path: build/dist
