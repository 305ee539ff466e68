#!/usr/bin/env bash
# Unpacks what `cargo xtask package` made, elsewhere, and runs the program out of each: one node, one key. With QUARTET_BIN
# those are the gate's own packages.
set -euo pipefail
cd "$(dirname "$0")/.."
packages=${CARGO_TARGET_DIR:-target}/${QUARTET_BIN:+gate/}package
folder=$(mktemp -d)
node=
trap '[ -z "$node" ] || kill "$node" 2>/dev/null || true; wait; rm -rf "$folder"' EXIT
fail() { echo "verify-packages: $*" >&2; exit 1; }

# Three ports that nobody has. They lie below those that the system gives out, so no other socket gets one meanwhile.
free_ports() {
  python3 -c '
import itertools, random, socket
def is_free(port):
    with socket.socket() as probe:
        try:
            probe.bind(("127.0.0.1", port))
        except OSError:
            return False
    return True
print(*itertools.islice(filter(is_free, random.sample(range(20000, 30000), 1000)), 3))'
}

runs() {
  local program=$1 resp http peer
  read -r resp http peer < <(free_ports)
  (cd / && "$program" --version)
  "$program" start --data "$folder/data" --resp-port "$resp" --http-port "$http" --peer-port "$peer" 2>"$folder/log" &
  node=$!
  "$program" put --at "127.0.0.1:$resp" --deadline 60000 packed yes || { cat "$folder/log" >&2; fail "$program does not serve"; }
  [ "$("$program" get --at "127.0.0.1:$resp" packed)" = yes ] || fail "$program forgot a key"
  kill "$node"
  wait "$node" || fail "$program does not stop in good order"
  node=
  rm -rf "$folder/data"
}

# The files that every package has, below its prefix.
has() {
  local prefix=$1 file
  for file in bin/quartet lib/systemd/system/quartet{,-archiver}.service share/man/man1/quartet.1 share/doc/quartet/copyright \
    share/doc/quartet/quartet.env.example share/bash-completion/completions/quartet; do
    [ -s "$prefix/$file" ] || fail "$prefix lacks $file"
  done
  bash -n "$prefix/share/bash-completion/completions/quartet"
}

mkdir "$folder/tar" "$folder/deb"
tar -xzf "$packages"/quartet-*.tar.gz -C "$folder/tar" --strip-components=1
has "$folder/tar"
runs "$folder/tar/bin/quartet"

dpkg-deb --extract "$packages"/quartet_*.deb "$folder/deb"
dpkg-deb --control "$packages"/quartet_*.deb "$folder/deb/DEBIAN"
has "$folder/deb/usr"
grep -q '^Depends:.* ca-certificates' "$folder/deb/DEBIAN/control" || fail "the package does not depend on ca-certificates"
for script in postinst prerm postrm; do
  [ -x "$folder/deb/DEBIAN/$script" ] || fail "$script cannot be run"
  sh -n "$folder/deb/DEBIAN/$script"
done
started=$(sed -n 's/^ExecStart=\([^ ]*\) .*/\1/p' "$folder/deb/usr/lib/systemd/system/quartet.service")
[ -x "$folder/deb$started" ] || fail "the unit starts $started, which the package does not have"
runs "$folder/deb$started"
echo "2 passed, 0 failed"
