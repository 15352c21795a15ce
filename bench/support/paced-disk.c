// A disk in memory with a chosen pace, as a FUSE file for a loop device:  paced-disk FILE STATE
// It serves one request at a time, in order. Like a cloud volume, it saves up to 50 ms of unused time.
#define _DEFAULT_SOURCE
#define FUSE_USE_VERSION 31
#include <fuse.h>
#include <math.h>
#include <string.h>
#include <sys/mman.h>
#include <time.h>
#include <unistd.h>

#define SIZE (3L << 30)

static char *data;
// The file STATE, in which paced-disk.mjs sets the pace and reads the counts.
static volatile struct { double request_s, byte_s, flush_s, paces_reads, writes, bytes; } *state;

static void wait_for(size_t bytes) {
  static double free_at;
  struct timespec time;
  clock_gettime(CLOCK_MONOTONIC, &time);
  double now = time.tv_sec + time.tv_nsec / 1e9;
  free_at = fmax(free_at, now - 0.05) + fmax(state->request_s, bytes * state->byte_s);
  if (free_at > now) usleep((free_at - now) * 1e6);
}

static int on_getattr(const char *path, struct stat *found, struct fuse_file_info *file) {
  *found = (struct stat){.st_mode = S_IFREG | 0600, .st_nlink = 1, .st_size = SIZE};
  return 0;
}

static int on_open(const char *path, struct fuse_file_info *file) {
  file->direct_io = 1;
  return 0;
}

static int on_read(const char *path, char *to, size_t bytes, off_t at, struct fuse_file_info *file) {
  if (state->paces_reads) wait_for(bytes);
  memcpy(to, data + at, bytes);
  return bytes;
}

static int on_write(const char *path, const char *from, size_t bytes, off_t at, struct fuse_file_info *file) {
  state->writes++;
  state->bytes += bytes;
  wait_for(bytes);
  memcpy(data + at, from, bytes);
  return bytes;
}

static int on_fsync(const char *path, int is_data, struct fuse_file_info *file) {
  if (state->flush_s) usleep(state->flush_s * 1e6);
  return 0;
}

int main(int argc, char **argv) {
  data = mmap(0, SIZE, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
  state = mmap(0, sizeof *state, PROT_READ | PROT_WRITE, MAP_SHARED, open(argv[2], O_RDWR), 0);
  if (data == MAP_FAILED || state == MAP_FAILED) return 1;
  struct fuse_operations on = {
      .getattr = on_getattr, .open = on_open, .read = on_read, .write = on_write, .fsync = on_fsync};
  return fuse_main(4, ((char *[]){argv[0], "-f", "-s", argv[1]}), &on, 0);
}
