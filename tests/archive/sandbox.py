"""Runs a program under the restrictions of a systemd unit, where systemd itself cannot run.

    unshare --mount python3 -m tests.archive.sandbox UNIT STATE_DIRECTORY PROGRAM [ARGUMENT]...

It reproduces the unit's mounts, user, limits and environment, and its filters of system calls with libseccomp.
A setting that it does not know is an error, so that it follows the units.
"""

import ctypes
import errno
import mmap
import os
import resource
import shlex
import socket
import stat
import sys
from pathlib import Path

from tests.lab import output

# These do not restrict the process.
SUPERVISION = {"Type", "ExecStart", "EnvironmentFile", "KillSignal", "TimeoutStopSec", "Restart", "RestartSec", "RemoveIPC"}
# Their values may vary.
READ = {
    "User", "Group", "StateDirectory", "StateDirectoryMode", "UMask", "LimitNOFILE", "Environment", "InaccessiblePaths", "ProtectProc", "ProcSubset",
    "RestrictAddressFamilies", "SystemCallFilter",
}
# The sandbox always has these. Those that only remove a privilege follow from the user and the filter.
FIXED = {
    "ProtectSystem": "strict", "CapabilityBoundingSet": "", "AmbientCapabilities": "", "SystemCallArchitectures": "native", "SystemCallErrorNumber": "EPERM",
    **dict.fromkeys("NoNewPrivileges ProtectHome PrivateTmp PrivateDevices ProtectClock ProtectHostname ProtectControlGroups".split(), "yes"),
    **dict.fromkeys("ProtectKernelLogs ProtectKernelModules ProtectKernelTunables RestrictNamespaces RestrictRealtime".split(), "yes"),
    **dict.fromkeys("RestrictSUIDSGID LockPersonality MemoryDenyWriteExecute".split(), "yes"),
}
# It stands for the user and the group of the unit.
UNPRIVILEGED_ID = 65534
ALLOW, FAIL = 0x7FFF_0000, 0x5_0000
EQUAL, MASKED_EQUAL = 4, 7
Settings = dict[str, list[str]]


class Comparison(ctypes.Structure):
    """A condition on one argument of a system call."""

    _fields_ = (("argument", ctypes.c_uint), ("operator", ctypes.c_int), ("first", ctypes.c_uint64), ("second", ctypes.c_uint64))


class Filter:
    def __init__(self, default: int) -> None:
        self.library = ctypes.CDLL("libseccomp.so.2")
        self.library.seccomp_init.restype = ctypes.c_void_p
        self.context = ctypes.c_void_p(self.library.seccomp_init(ctypes.c_uint32(default)))

    def add(self, action: int, call: str, *conditions: Comparison) -> None:
        """Skips the calls that this architecture lacks."""
        if (number := self.library.seccomp_syscall_resolve_name(call.encode())) >= 0:
            array = (Comparison * len(conditions))(*conditions)
            assert self.library.seccomp_rule_add_array(self.context, ctypes.c_uint32(action), number, len(conditions), array) == 0, call

    def load(self) -> None:
        """This also sets no_new_privs."""
        assert self.library.seccomp_load(self.context) == 0


def read_unit(path: Path) -> Settings:
    settings: Settings = {}
    for line in path.read_text().partition("[Service]")[2].partition("[Install]")[0].splitlines():
        if line and not line.startswith("#"):
            name, _, value = line.partition("=")
            assert name in SUPERVISION | READ or FIXED.get(name) == value, f"the sandbox cannot reproduce {line}"
            settings.setdefault(name, []).append(value)
    return settings


def system_calls(names: list[str]) -> set[str]:
    """Expands the groups, as the installed systemd defines them."""
    calls = {name for name in names if not name.startswith("@")}
    for group in set(names) - calls:
        lines = map(str.strip, output("systemd-analyze", "syscall-filter", group, SYSTEMD_COLORS="0").splitlines()[1:])
        calls |= system_calls([line for line in lines if line and not line.startswith("#")])
    return calls


def filters(settings: Settings) -> list[Filter]:
    allowed: set[str] = set()
    for line in settings["SystemCallFilter"]:
        calls = system_calls(line.removeprefix("~").split())
        allowed = allowed - calls if line.startswith("~") else allowed | calls
    listed, others = Filter(FAIL | errno.EPERM), Filter(ALLOW)
    for call in allowed - {"unshare", "setns", "personality"}:
        listed.add(ALLOW, call)
    families = {getattr(socket, name) for name in settings["RestrictAddressFamilies"][0].split()}
    for family in set(range(64)) - families:
        others.add(FAIL | errno.EAFNOSUPPORT, "socket", Comparison(0, EQUAL, family))
    for call, protection in {"mmap": mmap.PROT_WRITE | mmap.PROT_EXEC, "mprotect": mmap.PROT_EXEC}.items():
        others.add(FAIL | errno.EPERM, call, Comparison(2, MASKED_EQUAL, protection, protection))
    # systemd cannot inspect their arguments, so it makes programs fall back to older calls.
    for call in ("clone3", "openat2"):
        others.add(FAIL | errno.ENOSYS, call)
    return [others, listed]


def mount(*arguments: object) -> None:
    output("mount", "--no-mtab", *arguments)


def mount_all(settings: Settings, state: Path) -> None:
    mount("-t", "tmpfs", "-o", "mode=755", "tmpfs", "/var/lib")
    (own := Path("/var/lib", settings["StateDirectory"][0])).mkdir()
    mount("--bind", state, own)
    # mount_setattr(AT_FDCWD, "/", AT_RECURSIVE, {MOUNT_ATTR_RDONLY})
    assert ctypes.CDLL(None).syscall(442, -100, b"/", 0x8000, (ctypes.c_uint64 * 4)(1), 32) == 0
    mount("-o", "remount,bind,rw", own)
    hidden = [path.removeprefix("-") for path in settings.get("InaccessiblePaths", [])]
    for path in filter(os.path.isdir, ["/home", "/root", "/run/user", *hidden]):
        mount("-t", "tmpfs", "-o", "ro,mode=0", "tmpfs", path)
    for path in ("/tmp", "/var/tmp"):
        mount("-t", "tmpfs", "tmpfs", path)
    devices = {path: os.stat(path).st_rdev for path in ("/dev/null", "/dev/zero", "/dev/full", "/dev/random", "/dev/urandom")}
    mount("-t", "tmpfs", "-o", "mode=755", "tmpfs", "/dev")
    os.umask(0)
    for path, number in devices.items():
        os.mknod(path, stat.S_IFCHR | 0o666, number)
    mount("-t", "proc", "-o", f"hidepid={settings['ProtectProc'][0]},subset={settings['ProcSubset'][0]}", "proc", "/proc")


def main() -> None:
    unit, state, *command = sys.argv[1:]
    settings = read_unit(Path(unit))
    program, seccomp = os.open(command[0], os.O_RDONLY), filters(settings)
    os.chown(state, UNPRIVILEGED_ID, UNPRIVILEGED_ID)
    os.chmod(state, int(settings["StateDirectoryMode"][0], 8))
    mount_all(settings, Path(state))
    os.chdir("/")
    os.umask(int(settings["UMask"][0], 8))
    files = min(int(settings.get("LimitNOFILE", ["1024"])[0]), resource.getrlimit(resource.RLIMIT_NOFILE)[1])
    resource.setrlimit(resource.RLIMIT_NOFILE, (files, files))
    os.setgroups([])
    os.setgid(UNPRIVILEGED_ID)
    os.setuid(UNPRIVILEGED_ID)
    environment = dict(pair.split("=", 1) for line in settings.get("Environment", []) for pair in shlex.split(line))
    for one in seccomp:
        one.load()
    os.execve(program, command, os.environ | environment)


if __name__ == "__main__":
    main()
