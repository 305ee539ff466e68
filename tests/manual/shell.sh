# shellcheck shell=bash
# The shell of a reader who has built Quartet. `cargo dev` runs the binary under test.
mkdir -p target/quick
ln -s "$QUARTET_BIN" target/quick/quartet
unset CARGO_TARGET_DIR
ip link set lo up

cargo() { target/quick/quartet "$@"; }

start_cluster() {
  cargo dev --detach
  PATH=$PWD/target/quick:$PATH
}
