# Publishes the HTML manual of the branch main on GitHub Pages.
name: manual
on:
  push:
    branches: [main]
  workflow_dispatch:
permissions:
  contents: read
concurrency:
  group: manual

jobs:
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    container:
      image: debian:13
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: ./.github/actions/toolchains
        with:
          clients: "false"
      - name: Build the manual
        run: |
          contrib/setup --disable-daemons
          autoreconf -fi
          mkdir -p build/cli build/site
          cd build/cli
          ../../configure --disable-daemons CFLAGS=-O0
          make -j"$(nproc)"
          cp manual.html ../site/index.html
      - uses: actions/upload-pages-artifact@v4
        with:
          path: build/site

  deploy:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      id-token: write # proves to GitHub Pages which branch is deployed
      pages: write # replaces the site
    environment:
      name: github-pages
      url: ${{ steps.deploy.outputs.page_url }}
    steps:
      - id: deploy
        uses: actions/deploy-pages@v4
