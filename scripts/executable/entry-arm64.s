// The steps of entry-code.mjs for arm64. After a change, run `npm run generate`.
MFD_CLOEXEC = 1
F_DUPFD_CLOEXEC = 1030
SIGHUP = 1
SA_SIGINFO = 4
PROT_ALL = 7
MAP_PRIVATE_ANONYMOUS = 0x22
SYS_memfd_create = 279
SYS_fcntl = 25
SYS_close = 57
SYS_rt_sigaction = 134
SYS_mmap = 222
SYS_munmap = 215

START:
   bti jc
   cmp x0, #8
   b.ne 3f
   ldr x4, [x2]
   ldr x3, [x3]
1: ldaxr x5, [x1]
   cmp x5, x4
   b.ne 2f
   stlxr w6, x3, [x1]
   cbnz w6, 1b
2: str x5, [x2]
   cset w0, eq
   ret
3: brk #0

.org 64
   bti jc
   adr x22, START
   mov x19, x0

   ldr w20, COUNT
1: adr x0, NAME
   mov x1, #MFD_CLOEXEC
   mov x8, #SYS_memfd_create
   svc #0
   mov x21, x0
   mov x1, #F_DUPFD_CLOEXEC
   mov x2, #3
   mov x8, #SYS_fcntl
   svc #0
   mov x0, x21
   mov x8, #SYS_close
   svc #0
   subs x20, x20, #1
   b.ne 1b

   sub sp, sp, #32
   mov x0, #SIGHUP
   mov x1, #0
   mov x2, sp
   mov x3, #8
   mov x8, #SYS_rt_sigaction
   svc #0
   ldr x0, [sp, #8]
   orr x0, x0, #SA_SIGINFO
   str x0, [sp, #8]
   mov x0, #SIGHUP
   mov x1, sp
   mov x2, #0
   svc #0
   add sp, sp, #32

   ldr x0, [sp]
   add x20, sp, #16
   add x20, x20, x0, lsl #3
   adr x4, REST
2: ldr x0, [x20], #8
   cbz x0, 4f
   ldrb w1, [x0]
   orr w2, w1, #0x20
   cmp w2, #'n'
   b.ne 2b
   mov x5, #0
3: ldrb w2, [x4, x5]
   add x5, x5, #1
   ldrb w3, [x0, x5]
   cmp w2, w3
   b.ne 2b
   cmp x5, #12
   b.ne 3b
   eor w1, w1, #0x20
   strb w1, [x0]
   b 2b

4: mov x1, #1
   mov x2, #PROT_ALL
   mov x3, #MAP_PRIVATE_ANONYMOUS
   mov x4, #-1
   mov x5, #0
   mov x8, #SYS_mmap
   svc #0
   mov x21, x0
   mov x8, #SYS_munmap
   svc #0
   tbz x21, #63, 5f
   ldr x0, FLAG
   ldrsw x1, SPARE
   add x1, x1, x22
   stur x0, [x1, #1]

5: mov x0, x19
   ldrsw x16, NEXT
   add x16, x16, x22
   br x16

COUNT: .word 0x11111111
SPARE: .word 0x22222222
NEXT: .word 0x33333333
FLAG: .ascii "-jitless"
REST: .ascii "ODE_OPTIONS="
NAME: .asciz "quorate-addon"
