# shellcheck shell=bash
# Sourced by the scripts beside it. Defines `cross_cargo SUBCOMMAND ARGUMENTS`, which builds in $cross.
#
# It uses the toolchain of rust-toolchain.toml, to which `rustup target add` adds a target. QUARTET_CROSS_RUST names the
# directory of another toolchain.
cd "$(dirname "${BASH_SOURCE[0]}")/../.." || exit
# Another compiler would otherwise fill the directory of the usual builds.
cross=$(realpath -m "${CARGO_TARGET_DIR:-target}/cross")
export CARGO_TARGET_DIR=$cross CARGO_INCREMENTAL=0

[ -z "${QUARTET_CROSS_RUST:-}" ] || PATH=$QUARTET_CROSS_RUST/bin:$PATH

cross_cargo() { cargo "$1" --locked "${@:2}"; }
