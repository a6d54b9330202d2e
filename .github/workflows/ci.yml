# Runs all checks and tests, and builds the packages.
# This file was checked with actionlint. It has not yet run on GitHub.
name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

defaults:
  run:
    shell: bash

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    # .ci/run installs Debian 12's packages, and only as root. Debian 12 has Python 3.11.
    container:
      image: rust:1.100-bookworm
      # Tests create network namespaces, and kill processes whose children must be reaped.
      options: --init --privileged
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: actions/setup-node@v4
        with:
          node-version: 26
      - name: Install what .ci/run expects
        run: |
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
          apt-get update -q
          apt-get install -q -y --no-install-recommends python3-venv
          rustup component add rustfmt clippy
          rustup target add wasm32-unknown-unknown wasm32-wasip1
      # The image has no cargo-deny, SeaweedFS or Go. The checks that need them are listed as skipped.
      - run: .ci/run

  packages:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    # The packages need at most the glibc of the system that builds them.
    container:
      image: rust:1.100-bookworm
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - name: Install what the scripts expect
        run: |
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
          apt-get update -q
          apt-get install -q -y --no-install-recommends binutils ca-certificates dpkg-dev python3-venv
      - run: packaging/deb.sh
      - run: packaging/image.sh --from target/shipped
      - run: packaging/wheel.sh
      - uses: actions/upload-artifact@v4
        with:
          name: packages
          path: target/packages/
          if-no-files-found: error
