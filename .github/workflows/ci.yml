name: CI

on:
  push:
    branches: [main]
  pull_request:
  # Advisories appear without a commit.
  schedule:
    - cron: "17 5 * * 1"
  # A release runs all of this, too.
  workflow_call:

permissions:
  contents: read

concurrency:
  group: ci-${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

defaults:
  run:
    shell: bash

env:
  CARGO_INCREMENTAL: 0

jobs:
  linux:
    name: make ${{ matrix.target }}
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    container:
      # The tests use Debian's packages, and the package tests make namespaces.
      image: rust:bookworm
      options: --privileged --init
    strategy:
      fail-fast: false
      matrix:
        include:
          - { target: check, cache: check }
          - { target: check-dependencies, conda: true }
          - { target: check-advisories, conda: true }
          - { target: check-workflow, conda: true }
          - { target: check-python }
          - { target: test, cache: server }
          - { target: test-heavy, cache: server }
          - { target: test-actions, cache: server }
          - { target: test-problems, cache: server }
          - { target: test-servers, cache: server }
          - { target: test-applications-short, cache: server }
          - { target: test-campaigns, cache: server }
          - { target: test-packages, cache: server, conda: true }
          - { target: test-browser, cache: frontend }
          - { target: test-ecosystem, cache: frontend, conda: true }
          - { target: test-platforms, cache: platforms }
    steps:
      - uses: actions/checkout@d23441a48e516b6c34aea4fa41551a30e30af803 # v6.1.0
        with: { persist-credentials: false }
      - uses: ./.github/actions/setup
        with:
          cache: ${{ matrix.cache }}
          conda: ${{ matrix.conda }}
      - run: make ${{ matrix.target }}

  # The Makefile does not work on Windows.
  desktop:
    name: ${{ matrix.system }}
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        include:
          - { system: macOS, runner: macos-15, binary: zooscope }
          - { system: Windows, runner: windows-2025, binary: zooscope.exe }
    steps:
      - uses: actions/checkout@d23441a48e516b6c34aea4fa41551a30e30af803 # v6.1.0
        with: { persist-credentials: false }
      - uses: ./.github/actions/setup
        with: { cache: desktop }
      - run: cargo clippy --locked --package zooscope --package zooscope-server --package zooscope-host -- --deny warnings
      - run: cargo test --locked --package zooscope-host
      - run: cargo build --locked --bin zooscope
      - run: .ci/install platform-peers
      - run: python3 tests/platforms/run.py target/debug/${{ matrix.binary }} --no-frontend

  # Docker builds for arm64 on Apple's laptops.
  compose:
    name: make test-compose (${{ matrix.runner }})
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    steps:
      - uses: actions/checkout@d23441a48e516b6c34aea4fa41551a30e30af803 # v6.1.0
        with: { persist-credentials: false }
      - run: make test-compose
