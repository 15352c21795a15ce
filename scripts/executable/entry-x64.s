# The steps of entry-code.mjs for x64. After a change, run `npm run generate`.
MFD_CLOEXEC = 1
F_DUPFD_CLOEXEC = 1030
SIGHUP = 1
SA_SIGINFO = 4
PROT_ALL = 7
MAP_PRIVATE_ANONYMOUS = 0x22
SYS_memfd_create = 319
SYS_fcntl = 72
SYS_close = 3
SYS_rt_sigaction = 13
SYS_mmap = 9
SYS_munmap = 11

START:
   endbr64
   cmp $8, %rdi
   jne 1f
   mov (%rdx), %rax
   mov (%rcx), %rcx
   lock cmpxchg %rcx, (%rsi)
   mov %rax, (%rdx)
   sete %al
   ret
1: ud2

.org 64
   endbr64
   lea START(%rip), %r13
   mov %rdx, %r12

   mov $0x11111111, %ebx
1: lea NAME(%rip), %rdi
   mov $MFD_CLOEXEC, %esi
   mov $SYS_memfd_create, %eax
   syscall
   mov %eax, %edi
   mov $F_DUPFD_CLOEXEC, %esi
   mov $3, %edx
   mov $SYS_fcntl, %eax
   syscall
   mov $SYS_close, %eax
   syscall
   dec %ebx
   jnz 1b

   mov $SIGHUP, %edi
   xor %esi, %esi
   lea -32(%rsp), %rdx
   mov $8, %r10d
   mov $SYS_rt_sigaction, %eax
   syscall
   orb $SA_SIGINFO, 8(%rdx)
   xchg %rsi, %rdx
   mov $SYS_rt_sigaction, %eax
   syscall

   mov (%rsp), %rax
   lea 16(%rsp,%rax,8), %rbx
2: mov (%rbx), %rdx
   add $8, %rbx
   test %rdx, %rdx
   jz 3f
   mov (%rdx), %al
   or $0x20, %al
   cmp $'n', %al
   jne 2b
   lea 1(%rdx), %rsi
   lea REST(%rip), %rdi
   mov $12, %ecx
   repe cmpsb
   jne 2b
   xorb $0x20, (%rdx)
   jmp 2b

3: xor %edi, %edi
   mov $1, %esi
   mov $PROT_ALL, %edx
   mov $MAP_PRIVATE_ANONYMOUS, %r10d
   or $-1, %r8
   xor %r9d, %r9d
   mov $SYS_mmap, %eax
   syscall
   mov %rax, %rdi
   mov $SYS_munmap, %eax
   syscall
   test %rdi, %rdi
   jns 4f
   mov FLAG(%rip), %rax
   lea 0x22222222(%r13), %rdi
   mov %rax, 1(%rdi)

4: mov %r12, %rdx
   lea 0x33333333(%r13), %rax
   jmp *%rax

FLAG: .ascii "-jitless"
REST: .ascii "ODE_OPTIONS="
NAME: .asciz "quorate-addon"
