name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  make:
    name: make ${{ matrix.target }}
    runs-on: ubuntu-latest
    timeout-minutes: 60
    container:
      # The tests use Debian's packages, and the package tests make namespaces.
      image: rust:bookworm
      options: --privileged --init
    strategy:
      fail-fast: false
      matrix:
        target: [check, test, test-servers, test-ecosystem, test-campaigns, test-browser, test-packages]
    env:
      CARGO_INCREMENTAL: 0
      CARGO_PROFILE_DEV_DEBUG: "false"
    steps:
      - uses: actions/checkout@v4
      - if: matrix.target == 'test-ecosystem' || matrix.target == 'test-packages'
        uses: mamba-org/setup-micromamba@v2
      - run: make ${{ matrix.target }}
