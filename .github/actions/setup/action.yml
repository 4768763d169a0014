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
        RUSTUP_TOOLCHAIN: 1.95.0
      run: |
        rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal --component clippy,rustfmt --no-self-update
        echo "RUSTUP_TOOLCHAIN=$RUSTUP_TOOLCHAIN" >>"$GITHUB_ENV"

    # In a container the checkout belongs to another user, and the build could not read its commit.
    - name: Trust the checkout
      if: runner.os == 'Linux'
      shell: bash
      run: git config --global --add safe.directory "$GITHUB_WORKSPACE"

    # On Linux, `.ci/install` takes these two from Debian.
    - if: runner.os != 'Linux'
      uses: actions/setup-java@v5
      with: { distribution: temurin, java-version: "17" }
    - if: runner.os != 'Linux'
      uses: actions/setup-python@v6
      with: { python-version: "3.13" }

    - if: inputs.conda == 'true'
      uses: mamba-org/setup-micromamba@v3

    - if: inputs.cache != ''
      uses: Swatinem/rust-cache@v2
      with:
        shared-key: ${{ inputs.cache }}
        save-if: ${{ github.ref == 'refs/heads/main' }}
