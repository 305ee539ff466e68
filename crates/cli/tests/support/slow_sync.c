/* Loaded with LD_PRELOAD. Delays every fdatasync and fsync by SLOW_SYNC_MS, or by as many
   milliseconds as the file SLOW_SYNC_BY has bytes. Blocks it while the file SLOW_SYNC_WHILE exists.
   Appends a dot to the file SLOW_SYNC_COUNT for each call. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <stddef.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

/* A node writes and syncs its WAL with one pwritev2, which bypasses the C library.
   If that is unavailable, it uses fdatasync. */
__attribute__((constructor)) static void force_fdatasync(void) {
  struct sock_filter rules[] = {
      BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
      BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_pwritev2, 0, 1),
      BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO | ENOSYS),
      BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
  };
  struct sock_fprog filter = {sizeof rules / sizeof *rules, rules};
  if (prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) || prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &filter)) abort();
}

static void slow(void) {
  const char *ms = getenv("SLOW_SYNC_MS"), *count = getenv("SLOW_SYNC_COUNT");
  const char *by = getenv("SLOW_SYNC_BY");
  struct stat found;
  long span = by && stat(by, &found) == 0 ? found.st_size : ms ? atol(ms) : 0;
  struct timespec pause = {span / 1000, span % 1000 * 1000000};
  nanosleep(&pause, 0);
  const char *hangs = getenv("SLOW_SYNC_WHILE");
  struct timespec interval = {0, 10000000};
  while (hangs && access(hangs, F_OK) == 0) nanosleep(&interval, 0);
  if (!count) return;
  int file = open(count, O_WRONLY | O_CREAT | O_APPEND, 0600);
  if (file < 0) return;
  if (write(file, ".", 1) != 1) abort();
  close(file);
}

int fdatasync(int fd) {
  static int (*real)(int);
  if (!real) real = (int (*)(int))dlsym(RTLD_NEXT, "fdatasync");
  slow();
  return real(fd);
}

int fsync(int fd) {
  static int (*real)(int);
  if (!real) real = (int (*)(int))dlsym(RTLD_NEXT, "fsync");
  slow();
  return real(fd);
}
