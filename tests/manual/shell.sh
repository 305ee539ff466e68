# shellcheck shell=bash
# The shell of a reader who has built Quartet. `cargo dev` runs the binary under test.
mkdir -p target/debug
ln -s "$QUARTET_BIN" target/debug/quartet
unset CARGO_TARGET_DIR
ip link set lo up

cargo() { target/debug/quartet "$@"; }

start_cluster() {
  cargo dev --detach
  PATH=$PWD/target/debug:$PATH
}
