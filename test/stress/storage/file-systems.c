// Preloaded into a program: imitates the rules of other file systems.
//   SMB=1      as in flock(2), "CIFS details": locks refuse the reads and writes of other descriptors
//   NFS=NAME   as in flock(2), "NFS details": flock is a lock on all bytes, and if exclusive, needs a descriptor for
//              writing. Machines with different names, of one letter, do not see each other's abstract sockets
//   QUOTA=DIR  the files below DIR may take as many bytes as the link DIR.quota names; statfs does not show that
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/un.h>
#include <unistd.h>

#define NEXT(name) ((long (*)(long, long, long, long))dlsym(RTLD_NEXT, #name))

static int is_locked(int file, short type, off_t at, size_t count) {
  struct flock lock = {type, SEEK_SET, at, count};
  return getenv("SMB") && count > 0 && fcntl(file, F_OFD_GETLK, &lock) == 0 && lock.l_type != F_UNLCK;
}

int flock(int file, int how) {
  struct stat facts;
  if (!getenv("NFS") || fstat(file, &facts) != 0 || S_ISDIR(facts.st_mode)) return NEXT(flock)(file, how, 0, 0);
  struct flock lock = {how & LOCK_EX ? F_WRLCK : how & LOCK_SH ? F_RDLCK : F_UNLCK};
  return fcntl(file, F_OFD_SETLK, &lock);
}

int bind(int socket, const struct sockaddr_un *address, unsigned size) {
  struct sockaddr_un own;
  if (getenv("NFS") && size <= sizeof own && size > 3 && address->sun_family == 1 && address->sun_path[0] == 0) {
    address = memcpy(&own, address, size);
    own.sun_path[1] = *getenv("NFS");
  }
  return NEXT(bind)(socket, (long)address, size, 0);
}

static __thread long used;

static int add(const char *path, const struct stat *facts, int kind) {
  if (kind == FTW_F) used += facts->st_blocks * 512;
  return 0;
}

static int exceeds_quota(int file, off_t at, size_t count) {
  const char *root = getenv("QUOTA");
  char name[512], limit[32] = "";
  struct stat facts;
  if (root == NULL || fstat(file, &facts) != 0) return 0;
  long growth = at + count - facts.st_blocks * 512;
  snprintf(name, sizeof name, "%s.quota", root);
  if (growth <= 0 || readlink(name, limit, sizeof limit - 1) < 0) return 0;
  used = 0;
  ftw(root, add, 8);
  return used + growth > atol(limit);
}

#define WRITE(name)                                                      \
  ssize_t name(int file, const void *bytes, size_t count, off_t at) {    \
    if (is_locked(file, F_WRLCK, at, count)) return errno = EACCES, -1;  \
    if (exceeds_quota(file, at, count)) return errno = EDQUOT, -1;       \
    return NEXT(name)(file, (long)bytes, count, at);                     \
  }
#define READ(name)                                                       \
  ssize_t name(int file, void *bytes, size_t count, off_t at) {          \
    if (is_locked(file, F_RDLCK, at, count)) return errno = EACCES, -1;  \
    return NEXT(name)(file, (long)bytes, count, at);                     \
  }
#define TYPE(name)                                                       \
  int name(long path, long *facts) {                                     \
    int result = NEXT(name)(path, (long)facts, 0, 0);                    \
    if (getenv("SMB")) *facts = 0xfe534d42;                              \
    return result;                                                       \
  }

WRITE(pwrite) WRITE(pwrite64) READ(pread) READ(pread64) TYPE(statfs) TYPE(statfs64)
