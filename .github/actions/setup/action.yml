name: Set up
description: Installs the pinned toolchain and the package managers that `.ci/install` needs, and restores Cargo's cache.

inputs:
  cache:
    description: The name of the cache, which jobs with the same dependencies share. By default there is no cache.
  conda:
    description: Set to `true` if the job needs programs from conda-forge.

runs:
  using: composite
  steps:
    - name: Install Rust
      shell: bash
      env:
        # server/packaging/Containerfile has the same version. The variable overrides rust-toolchain.toml.
        RUSTUP_TOOLCHAIN: 1.100.1
      run: |
        rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal --component clippy,rustfmt --no-self-update
        echo "RUSTUP_TOOLCHAIN=$RUSTUP_TOOLCHAIN" >>"$GITHUB_ENV"

    # In a container the checkout belongs to another user, and the build could not read its commit.
    - name: Trust the checkout
      if: runner.os == 'Linux'
      shell: bash
      run: git config --global --add safe.directory "$GITHUB_WORKSPACE"

    # `.ci/install` would take older versions of these from Debian.
    - uses: actions/setup-java@b6effb05e454b25005698d916606bdc6ffcbf961 # v5.7.0
      with: { distribution: temurin, java-version: "25" }
    - uses: actions/setup-python@ece7cb06caefa5fff74198d8649806c4678c61a1 # v6.3.0
      with: { python-version-file: .python-version }
    - uses: actions/setup-node@2028fbc5c25fe9cf00d9f06a71cc4710d4507903 # v6.0.0
      with: { node-version-file: frontend/editor/package.json }

    - if: inputs.conda == 'true'
      uses: mamba-org/setup-micromamba@d7c9bd84e824b79d2af72a2d4196c7f4300d3476 # v3.0.0

    - if: inputs.cache != ''
      uses: Swatinem/rust-cache@6323deb102c322ba6fcbdcafc7e3dddab59af2b6 # v2.9.2
      with:
        shared-key: ${{ inputs.cache }}
        save-if: ${{ github.ref == 'refs/heads/main' }}
