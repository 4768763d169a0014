#!/usr/bin/env bash
# Installs the last commit in both ways that the README names, into FOLDER/git and FOLDER/make, and then deletes all sources and builds.
# `make test-install` opens both consoles afterwards.
set -euo pipefail
[ $# -eq 1 ] || { echo "usage: install.sh FOLDER" >&2; exit 2; }
root=$(cd "$(dirname "$0")/../.." && pwd)

rm -rf "$1/git" "$1/make"
mkdir -p "$1"
installed=$(cd "$1" && pwd)

# Cargo keeps copies of a repository, under the name of its folder.
name=zooscope-install-test
work=$(mktemp -d)
trap 'rm -rf "$work" "${CARGO_HOME:-$HOME/.cargo}"/git/{db,checkouts}/$name-*' EXIT
git clone --quiet "$root" "$work/$name"

# A user has none of the Makefile's variables, and is outside the checkout. The second build reuses the libraries of the first.
unset MAKEFLAGS MAKELEVEL RUSTC_WRAPPER RUSTUP_TOOLCHAIN ZOOSCOPE_FRONTEND
cd "$work"
# Out here, rustup selects its default toolchain instead of that of rust-toolchain.toml.
! command -v rustup >/dev/null || rustup target add wasm32-unknown-unknown

start=$SECONDS
CARGO_TARGET_DIR=$work/$name/target cargo install --locked --git "file://$work/$name" --root "$installed/git" zooscope
echo "== cargo install --git took $((SECONDS - start)) s"

# Cargo would otherwise reuse the finished binary too, and never run its build script in the clone.
(cd "$name" && cargo clean --locked --release --package zooscope)

start=$SECONDS
make --directory "$name" install PREFIX="$installed/make"
echo "== make install took $((SECONDS - start)) s"

changes=$(git -C "$name" status --porcelain)
[ -z "$changes" ] || { echo "the installation has changed the clone: $changes" >&2; exit 1; }
