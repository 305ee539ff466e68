#!/usr/bin/env bash
# Builds for Linux on aarch64, and runs in qemu-user the tests whose results could depend on the CPU.
# Arguments replace the list of tests. Those in which `quartet` starts itself, as `dev` and `lock` do, cannot run here.
set -euo pipefail
# shellcheck source=tests/platforms/toolchain.sh
source "$(dirname "$0")/toolchain.sh"

tests=(
  # Encodings, logs and snapshots that x86-64 has written.
  stored_forms:: released_entries:: stored_tables::
  # Data directories, backups and exports of earlier releases, on real nodes.
  old_data_dirs:: a_backup_of_ earlier_exports_are_imported
  # Three nodes under load, with a history that the checkers accept.
  crash::one_node_killed crash::all_nodes_killed
  # Lua's arithmetic and errors, and the code for other systems than Linux.
  as_in_redis:: os::clock:: os::memory:: lock::tracked:: permits_leases
)
[ $# -eq 0 ] || tests=("$@")

target=aarch64-unknown-linux-gnu
export CARGO_TARGET_AARCH64_UNKNOWN_LINUX_GNU_LINKER=aarch64-linux-gnu-gcc
export CARGO_TARGET_AARCH64_UNKNOWN_LINUX_GNU_RUNNER=qemu-aarch64
export QEMU_LD_PREFIX=${QEMU_LD_PREFIX:-/usr/aarch64-linux-gnu} QEMU_CPU=${QEMU_CPU:-cortex-a72}
# GCC fuses floating-point operations only from this level on, as in a release build.
export CFLAGS_aarch64_unknown_linux_gnu=-O2
export QUARTET_E2E_LAUNCHER=$cross/$target/quartet-in-qemu
install -D tests/platforms/quartet-in-qemu "$QUARTET_E2E_LAUNCHER"

cargo_test() {
  cross_cargo test --target "$target" -p quartet -p server -p node -p scenarios -p shard -p scripts -p metadata -p proto \
    --lib --test e2e --test e2e_default --test scenarios --test entries --test metadata --test formats "$@"
}

listed=$(cargo_test -- --list)
for name in "${tests[@]}"; do
  grep -qF -- "$name" <<<"$listed" || { echo "no test has '$name' in its name" >&2; exit 1; }
done
# Emulated nodes are so slow that two clusters would disturb each other.
cargo_test --no-fail-fast -- --include-ignored --test-threads 1 "${tests[@]}"
