# RELEASING.md explains this workflow. Started by hand, it builds and tests everything, and publishes nothing.
name: Release

on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+"]
  workflow_dispatch:

permissions:
  contents: read

defaults:
  run:
    shell: bash

env:
  CARGO_INCREMENTAL: 0
  IMAGE: ${{ vars.IMAGE }}

jobs:
  version:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    steps:
      - uses: actions/checkout@d23441a48e516b6c34aea4fa41551a30e30af803 # v6.1.0
        with: { persist-credentials: false, fetch-depth: 0 }
      - if: github.event_name == 'push'
        # Without make, which would evaluate the tag before the script has checked it.
        run: |
          git merge-base --is-ancestor HEAD origin/main || { echo "the tag must be on a commit of main" >&2; exit 1; }
          server/packaging/release-notes "$GITHUB_REF_NAME"

  ci:
    needs: version
    uses: ./.github/workflows/ci.yml

  # The builds of a release use no cache, so that only the tagged source goes into them.
  frontend:
    needs: version
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    container: rust:bookworm
    steps:
      - uses: actions/checkout@d23441a48e516b6c34aea4fa41551a30e30af803 # v6.1.0
        with: { persist-credentials: false }
      - uses: ./.github/actions/setup
      - run: make frontend
      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with: { name: frontend, path: target/frontend, if-no-files-found: error }

  pack:
    name: pack ${{ matrix.target }}
    needs: frontend
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 120
    container: ${{ matrix.container }}
    strategy:
      fail-fast: false
      matrix:
        include:
          - { target: x86_64-unknown-linux-musl, runner: ubuntu-24.04, container: "rust:bookworm" }
          - { target: aarch64-unknown-linux-musl, runner: ubuntu-24.04, container: "rust:bookworm" }
          - { target: x86_64-pc-windows-gnu, runner: ubuntu-24.04, container: "rust:bookworm" }
          - { target: aarch64-apple-darwin, runner: macos-15 }
          - { target: x86_64-apple-darwin, runner: macos-15-intel }
    steps:
      - uses: actions/checkout@d23441a48e516b6c34aea4fa41551a30e30af803 # v6.1.0
        with: { persist-credentials: false }
      - uses: ./.github/actions/setup
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with: { name: frontend, path: target/frontend }
      - run: make binary pack sbom TARGET=${{ matrix.target }}
      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with: { name: "packages-${{ matrix.target }}", path: target/dist, if-no-files-found: error }

  # Each archive on its own system and processor.
  test-archive:
    name: test ${{ matrix.target }}
    needs: pack
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 30
    strategy:
      fail-fast: false
      matrix:
        include:
          - { target: x86_64-unknown-linux-musl, runner: ubuntu-24.04 }
          - { target: aarch64-unknown-linux-musl, runner: ubuntu-24.04-arm }
          - { target: x86_64-pc-windows-gnu, runner: windows-2025 }
          - { target: aarch64-apple-darwin, runner: macos-15 }
          - { target: x86_64-apple-darwin, runner: macos-15-intel }
    steps:
      - uses: actions/checkout@d23441a48e516b6c34aea4fa41551a30e30af803 # v6.1.0
        with: { persist-credentials: false }
      - uses: ./.github/actions/setup
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with: { name: "packages-${{ matrix.target }}", path: target/dist }
      - if: runner.os != 'Windows'
        run: make test-archive TARGET=${{ matrix.target }}
      - if: runner.os == 'Windows'
        run: |
          .ci/install platform-peers
          binary=$(server/packaging/unpack ${{ matrix.target }} target/dist target/unpacked)
          python3 tests/platforms/run.py "$binary"

  assemble:
    needs: pack
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    container:
      image: rust:bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@d23441a48e516b6c34aea4fa41551a30e30af803 # v6.1.0
        with: { persist-credentials: false }
      - uses: ./.github/actions/setup
        with: { conda: true }
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with: { pattern: packages-*, merge-multiple: true, path: target/dist }
      - run: make image chart checksums
      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with: { name: dist, path: target/dist, if-no-files-found: error }
      - run: make test-packed

  # `make test-packed` has tested these two for amd64.
  start-on-arm64:
    needs: assemble
    runs-on: ubuntu-24.04-arm
    timeout-minutes: 15
    steps:
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with: { name: dist }
      - name: Start the Debian package
        run: |
          sudo apt-get update
          sudo apt-get install -y ./zooscope-linux-arm64.deb podman
          sudo systemctl start zooscope
          curl --fail --retry 10 --retry-all-errors http://127.0.0.1:9180/healthz
      - name: Start the image
        run: |
          sudo podman load --input zooscope.oci.tar
          sudo podman run --detach --read-only --cap-drop all -p 127.0.0.1:9280:9180 localhost/zooscope serve --zookeeper 127.0.0.1:2181
          curl --fail --retry 10 --retry-all-errors http://127.0.0.1:9280/healthz

  # A job of its own, so that the token that goes to the registry cannot change the repository.
  push-image:
    if: github.event_name == 'push'
    needs: [ci, test-archive, start-on-arm64]
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    environment: release
    permissions: { contents: read, packages: write }
    steps:
      - uses: actions/checkout@d23441a48e516b6c34aea4fa41551a30e30af803 # v6.1.0
        with: { persist-credentials: false }
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with: { name: dist, path: target/dist }
      - if: env.IMAGE != ''
        env:
          # Skopeo's default is below /run, where the runner's user may not be able to write.
          REGISTRY_AUTH_FILE: ${{ runner.temp }}/registry.json
          REGISTRY_USER: ${{ secrets.REGISTRY_USER || github.actor }}
          REGISTRY_PASSWORD: ${{ secrets.REGISTRY_PASSWORD || github.token }}
        run: |
          skopeo login --username "$REGISTRY_USER" --password-stdin "${IMAGE%%/*}" <<<"$REGISTRY_PASSWORD"
          make push-image

  publish:
    needs: push-image
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    environment: release
    permissions: { contents: write }
    steps:
      - uses: actions/checkout@d23441a48e516b6c34aea4fa41551a30e30af803 # v6.1.0
        with: { persist-credentials: false }
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with: { name: dist, path: target/dist }
      - run: make release-notes TAG="$GITHUB_REF_NAME" SOURCE="$GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/$GITHUB_REF_NAME"
      - env:
          GH_TOKEN: ${{ github.token }}
        run: gh release create "$GITHUB_REF_NAME" --verify-tag --title "Zooscope ${GITHUB_REF_NAME#v}" --notes-file target/release-notes.md target/dist/*
