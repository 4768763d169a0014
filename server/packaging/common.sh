# shellcheck shell=bash disable=SC2034
# Shared by the scripts in this folder. Runs with the Bash 3.2 and the BSD tools of macOS, too.
set -euo pipefail
umask 022

packaging=$(cd "$(dirname "$0")" && pwd)
version=$(sed -n 's/^version = "\(.*\)"$/\1/p' "$packaging/../../Cargo.toml")

fail() { echo "$*" >&2; exit 1; }

# read_target TARGET: sets `system`, `processor` and `name`, with which the names of its files begin.
read_target() {
  case $1 in
    *-unknown-linux-musl) system=linux ;;
    *-apple-darwin) system=macos ;;
    *-pc-windows-gnu) system=windows ;;
    *) fail "no packages for $1: use a target that ends with unknown-linux-musl, apple-darwin or pc-windows-gnu" ;;
  esac
  case $1 in
    x86_64-*) processor=amd64 ;;
    aarch64-*) processor=arm64 ;;
    *) fail "no packages for $1: use a target that begins with x86_64 or aarch64" ;;
  esac
  name=zooscope-$system-$processor
}
