# Lints and the default tier of tests, on each platform's own hardware. `.ci/run` is the complete CI, and needs root on Debian.
name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

env:
  CARGO_INCREMENTAL: 0

jobs:
  test:
    name: ${{ matrix.name }}
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        include:
          - { name: Linux on x86-64, runner: ubuntu-24.04 }
          - { name: Linux on aarch64, runner: ubuntu-24.04-arm }
          - { name: macOS on aarch64, runner: macos-15 }
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - name: Install the toolchain of rust-toolchain.toml
        run: rustup toolchain install
      - name: Clippy
        run: cargo clippy --locked --workspace --all-targets -- -D warnings
      - name: Default tier
        run: cargo test --workspace --locked --no-fail-fast
      - name: Files of earlier releases, a paused leader, and locks
        run: >-
          cargo test --workspace --locked --test e2e --test e2e_default -- --ignored --test-threads 2
          old_data_dirs:: a_backup_of_ earlier_exports_are_imported crash:: locks::
