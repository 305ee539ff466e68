#!/usr/bin/env bash
# Checks the whole workspace, with its tests, for macOS on Arm. A warning is an error. Nothing is linked or run.
set -euo pipefail
# shellcheck source=tests/platforms/toolchain.sh
source "$(dirname "$0")/toolchain.sh"

export CC_aarch64_apple_darwin=$PWD/tests/platforms/zig-cc AR_aarch64_apple_darwin='python3 -m ziglang ar'
# The C code is not used, so optimising it would only take time.
export CFLAGS_aarch64_apple_darwin=-O0
export CARGO_TARGET_AARCH64_APPLE_DARWIN_RUSTFLAGS='-D warnings'
cross_cargo check --workspace --all-targets --keep-going --target aarch64-apple-darwin
cross_cargo check --workspace --test e2e --target aarch64-apple-darwin
