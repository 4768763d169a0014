name: CI

on:
  push:
    branches: [main]
  pull_request:
  # Advisories appear without a commit.
  schedule:
    - cron: "17 5 * * 1"

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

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
        target: [check, test, test-actions, test-problems, test-servers, test-applications-short, test-campaigns, test-browser]
        include:
          - { target: check-dependencies, conda: true }
          - { target: check-advisories, conda: true }
          - { target: check-workflow, conda: true }
          - { target: test-ecosystem, conda: true }
          - { target: test-packages, conda: true }
    env:
      CARGO_INCREMENTAL: 0
      CARGO_PROFILE_DEV_DEBUG: "false"
    steps:
      - uses: actions/checkout@v4
      - if: matrix.conda
        uses: mamba-org/setup-micromamba@v2
      - run: make ${{ matrix.target }}
