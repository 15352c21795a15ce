// Runs a program under a seccomp filter that kills it at any call of the chown family, as systemd does with
// SystemCallFilter=~@privileged.
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <stddef.h>
#include <stdio.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

#ifndef VERDICT
#define VERDICT SECCOMP_RET_KILL_PROCESS
#endif
#define FORBID(call) BPF_JUMP(BPF_JMP | BPF_JEQ, call, 0, 1), BPF_STMT(BPF_RET, VERDICT)

int main(int count, char **words) {
  struct sock_filter rules[] = {
    BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
    FORBID(SYS_fchown),
    FORBID(SYS_fchownat),
#ifdef SYS_chown
    FORBID(SYS_chown),
    FORBID(SYS_lchown),
#endif
    BPF_STMT(BPF_RET, SECCOMP_RET_ALLOW),
  };
  struct sock_fprog filter = {sizeof rules / sizeof rules[0], rules};
  if (count > 1 && prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0 && prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &filter) == 0)
    execv(words[1], words + 1);
  perror("without-chown");
  return 2;
}
