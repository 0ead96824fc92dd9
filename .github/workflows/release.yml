# Builds and tests the release artifacts, and attaches them to the run. For a tag, it also pushes
# the image and the chart to the repository's registry, and attests the provenance of all artifacts.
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
      - uses: ./.github/actions/toolchains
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

  # Only this job may write. It has no checkout, and runs no code of the project.
  publish:
    if: github.event_name == 'push'
    needs: [packages, image]
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      attestations: write # stores the attestations
      id-token: write # signs them with the identity of this workflow
      packages: write # pushes the image and the chart
    defaults:
      run:
        shell: bash # with pipefail
    steps:
      - uses: actions/download-artifact@v4
        with:
          path: dist
      - name: Choose the names
        run: |
          version=${GITHUB_REF_NAME#v}
          {
            echo "VERSION=$version"
            echo "IMAGE=ghcr.io/${GITHUB_REPOSITORY,,}"
            echo "CHART_FILE=dist/debian-13-X64/regent-$version.tgz"
          } >>"$GITHUB_ENV"
      # This fails if the tag is not the version, or before contrib/release --set-repository.
      - name: Check that the chart uses the image
        run: helm template regent "$CHART_FILE" | grep -F "$IMAGE:$VERSION"
      - name: Log in to the registry
        env:
          TOKEN: ${{ github.token }}
        run: |
          buildah login --username "$GITHUB_ACTOR" --password-stdin ghcr.io <<<"$TOKEN"
          helm registry login --username "$GITHUB_ACTOR" --password-stdin ghcr.io <<<"$TOKEN"
      - name: Push the image for both architectures
        id: image
        run: |
          buildah manifest create release
          for file in dist/image-*/*.tar; do
            buildah manifest add release "docker-archive:$file"
          done
          buildah manifest push --all --format v2s2 --digestfile image-digest \
            release "docker://$IMAGE:$VERSION"
          echo "digest=$(cat image-digest)" >>"$GITHUB_OUTPUT"
      - name: Push the chart
        id: chart
        run: |
          helm push "$CHART_FILE" "oci://$IMAGE/charts" 2>&1 | tee chart-push.log
          sed -n 's/^Digest: /digest=/p' chart-push.log >>"$GITHUB_OUTPUT"
      - name: Attest the image
        uses: actions/attest-build-provenance@v3
        with:
          subject-name: ${{ env.IMAGE }}
          subject-digest: ${{ steps.image.outputs.digest }}
      - name: Attest the chart
        uses: actions/attest-build-provenance@v3
        with:
          subject-name: ${{ env.IMAGE }}/charts/regent
          subject-digest: ${{ steps.chart.outputs.digest }}
      - name: Attest the files
        uses: actions/attest-build-provenance@v3
        with:
          subject-path: dist/*/*
