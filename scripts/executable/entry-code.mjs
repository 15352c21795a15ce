// Machine code that runs before Node.js, and does the four things for which JavaScript comes too late
// (docs/internals/design/0027-one-executable.md). Each is one paragraph of the listings below.
//
//   // 1. Files in memory, from which start.cjs loads the addons. A closed standard stream must not become one.
//   repeat (count) { fd = memfd_create(NAME, MFD_CLOEXEC); fcntl(fd, F_DUPFD_CLOEXEC, 3); close(fd); }
//
//   // 2. Node.js resets the signals that it finds ignored, as nohup leaves SIGHUP, unless they have this flag.
//   sigaction(SIGHUP, NULL, &action); action.sa_flags |= SA_SIGINFO; sigaction(SIGHUP, &action, NULL);
//
//   // 3. Swap the names NODE_OPTIONS and nODE_OPTIONS, so that src/host/node-options.ts chooses the options.
//   for (each text of envp) if ((text[0] | 0x20) == 'n' && !strncmp(text + 1, REST, 12)) text[0] ^= 0x20;
//
//   // 4. Where V8 would crash for lack of such memory, run without its compilers.
//   page = mmap(NULL, 1, PROT_READ | PROT_WRITE | PROT_EXEC, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0); munmap(page, 1);
//   if (page < 0) memcpy(spareFlag + 1, FLAG, 8);
//
// It ignores other errors: a negative `fd` only fails the other two calls, and start.cjs does without the file. It leaves
// the stack as it was, and the one register that the dynamic linker passes to a program.

/** An option of the application that has no effect, and the length of `--jitless`. */
export const SPARE_FLAG = '--use-osr'

/** The texts FLAG, REST and NAME, which follow the code. */
const TEXTS = ['-jitless', 'ODE_OPTIONS=', 'quorate-addon\0']

/**
 * Returns the code, which runs at any address. `values` are the `count` of files, the address of the `spareFlag`, and
 * the address that runs `next`.
 */
export function entryCode(arch, values) {
  const bytes = { x64, arm64 }[arch](values).replace(/;.*|\s/g, '')
  return Buffer.concat([Buffer.from(bytes, 'hex'), Buffer.from(TEXTS.join(''))])
}

const x64 = ({ count, spareFlag, next }) => `
  f3 0f 1e fa             ;    endbr64
  49 89 d4                ;    mov %rdx, %r12

  bb ${hex(count)}        ;    mov $count, %ebx
  48 8d 3d e4 00 00 00    ; 1: lea NAME(%rip), %rdi
  be 01 00 00 00          ;    mov $MFD_CLOEXEC, %esi
  b8 3f 01 00 00          ;    mov $SYS_memfd_create, %eax
  0f 05                   ;    syscall
  89 c7                   ;    mov %eax, %edi
  be 06 04 00 00          ;    mov $F_DUPFD_CLOEXEC, %esi
  ba 03 00 00 00          ;    mov $3, %edx
  b8 48 00 00 00          ;    mov $SYS_fcntl, %eax
  0f 05                   ;    syscall
  b8 03 00 00 00          ;    mov $SYS_close, %eax
  0f 05                   ;    syscall
  ff cb                   ;    dec %ebx
  75 cf                   ;    jnz 1b

  bf 01 00 00 00          ;    mov $SIGHUP, %edi
  31 f6                   ;    xor %esi, %esi
  48 8d 54 24 e0          ;    lea -32(%rsp), %rdx
  41 ba 08 00 00 00       ;    mov $8, %r10d
  b8 0d 00 00 00          ;    mov $SYS_rt_sigaction, %eax
  0f 05                   ;    syscall
  80 4a 08 04             ;    orb $SA_SIGINFO, 8(%rdx)
  48 87 d6                ;    xchg %rdx, %rsi
  b8 0d 00 00 00          ;    mov $SYS_rt_sigaction, %eax
  0f 05                   ;    syscall

  48 8b 04 24             ;    mov (%rsp), %rax
  48 8d 5c c4 10          ;    lea 16(%rsp,%rax,8), %rbx
  48 8b 13                ; 2: mov (%rbx), %rdx
  48 83 c3 08             ;    add $8, %rbx
  48 85 d2                ;    test %rdx, %rdx
  74 21                   ;    jz 3f
  8a 02                   ;    mov (%rdx), %al
  0c 20                   ;    or $0x20, %al
  3c 6e                   ;    cmp $'n', %al
  75 ec                   ;    jne 2b
  48 8d 72 01             ;    lea 1(%rdx), %rsi
  48 8d 3d 5f 00 00 00    ;    lea REST(%rip), %rdi
  b9 0c 00 00 00          ;    mov $12, %ecx
  f3 a6                   ;    repe cmpsb
  75 d8                   ;    jne 2b
  80 32 20                ;    xorb $0x20, (%rdx)
  eb d3                   ;    jmp 2b

  31 ff                   ; 3: xor %edi, %edi
  be 01 00 00 00          ;    mov $1, %esi
  ba 07 00 00 00          ;    mov $PROT_READ|PROT_WRITE|PROT_EXEC, %edx
  41 ba 22 00 00 00       ;    mov $MAP_PRIVATE|MAP_ANONYMOUS, %r10d
  49 83 c8 ff             ;    or $-1, %r8
  45 31 c9                ;    xor %r9d, %r9d
  b8 09 00 00 00          ;    mov $SYS_mmap, %eax
  0f 05                   ;    syscall
  48 89 c7                ;    mov %rax, %rdi
  b8 0b 00 00 00          ;    mov $SYS_munmap, %eax
  0f 05                   ;    syscall
  48 85 ff                ;    test %rdi, %rdi
  79 10                   ;    jns 4f
  48 8b 05 13 00 00 00    ;    mov FLAG(%rip), %rax
  bf ${hex(spareFlag)}    ;    mov $spareFlag, %edi
  48 89 47 01             ;    mov %rax, 1(%rdi)

  4c 89 e2                ; 4: mov %r12, %rdx
  b8 ${hex(next)}         ;    mov $next, %eax
  ff e0                   ;    jmp *%rax
`

const arm64 = ({ count, spareFlag, next }) => `
  df 24 03 d5  ;    bti jc
  f3 03 00 aa  ;    mov x19, x0

  94 08 00 18  ;    ldr w20, COUNT
  60 09 00 10  ; 1: adr x0, NAME
  21 00 80 d2  ;    mov x1, #MFD_CLOEXEC
  e8 22 80 d2  ;    mov x8, #SYS_memfd_create
  01 00 00 d4  ;    svc #0
  f5 03 00 aa  ;    mov x21, x0
  c1 80 80 d2  ;    mov x1, #F_DUPFD_CLOEXEC
  62 00 80 d2  ;    mov x2, #3
  28 03 80 d2  ;    mov x8, #SYS_fcntl
  01 00 00 d4  ;    svc #0
  e0 03 15 aa  ;    mov x0, x21
  28 07 80 d2  ;    mov x8, #SYS_close
  01 00 00 d4  ;    svc #0
  94 06 00 f1  ;    subs x20, x20, #1
  61 fe ff 54  ;    b.ne 1b

  ff 83 00 d1  ;    sub sp, sp, #32
  20 00 80 d2  ;    mov x0, #SIGHUP
  01 00 80 d2  ;    mov x1, #0
  e2 03 00 91  ;    mov x2, sp
  03 01 80 d2  ;    mov x3, #8
  c8 10 80 d2  ;    mov x8, #SYS_rt_sigaction
  01 00 00 d4  ;    svc #0
  e0 07 40 f9  ;    ldr x0, [sp, #8]
  00 00 7e b2  ;    orr x0, x0, #SA_SIGINFO
  e0 07 00 f9  ;    str x0, [sp, #8]
  20 00 80 d2  ;    mov x0, #SIGHUP
  e1 03 00 91  ;    mov x1, sp
  02 00 80 d2  ;    mov x2, #0
  01 00 00 d4  ;    svc #0
  ff 83 00 91  ;    add sp, sp, #32

  e0 03 40 f9  ;    ldr x0, [sp]
  f4 43 00 91  ;    add x20, sp, #16
  94 0e 00 8b  ;    add x20, x20, x0, lsl #3
  04 05 00 10  ;    adr x4, REST
  80 86 40 f8  ; 2: ldr x0, [x20], #8
  00 02 00 b4  ;    cbz x0, 4f
  01 00 40 39  ;    ldrb w1, [x0]
  22 00 1b 32  ;    orr w2, w1, #0x20
  5f b8 01 71  ;    cmp w2, #'n'
  61 ff ff 54  ;    b.ne 2b
  05 00 80 d2  ;    mov x5, #0
  82 68 65 38  ; 3: ldrb w2, [x4, x5]
  a5 04 00 91  ;    add x5, x5, #1
  03 68 65 38  ;    ldrb w3, [x0, x5]
  5f 00 03 6b  ;    cmp w2, w3
  a1 fe ff 54  ;    b.ne 2b
  bf 30 00 f1  ;    cmp x5, #12
  41 ff ff 54  ;    b.ne 3b
  21 00 1b 52  ;    eor w1, w1, #0x20
  01 00 00 39  ;    strb w1, [x0]
  f0 ff ff 17  ;    b 2b

  21 00 80 d2  ; 4: mov x1, #1
  e2 00 80 d2  ;    mov x2, #PROT_READ|PROT_WRITE|PROT_EXEC
  43 04 80 d2  ;    mov x3, #MAP_PRIVATE|MAP_ANONYMOUS
  04 00 80 92  ;    mov x4, #-1
  05 00 80 d2  ;    mov x5, #0
  c8 1b 80 d2  ;    mov x8, #SYS_mmap
  01 00 00 d4  ;    svc #0
  f5 03 00 aa  ;    mov x21, x0
  e8 1a 80 d2  ;    mov x8, #SYS_munmap
  01 00 00 d4  ;    svc #0
  95 00 f8 b6  ;    tbz x21, #63, 5f
  20 01 00 58  ;    ldr x0, FLAG
  c1 00 00 18  ;    ldr w1, SPARE
  20 10 00 f8  ;    stur x0, [x1, #1]

  e0 03 13 aa  ; 5: mov x0, x19
  90 00 00 18  ;    ldr w16, NEXT
  00 02 1f d6  ;    br x16
  ${hex(count)}  ; COUNT
  ${hex(spareFlag)}  ; SPARE
  ${hex(next)}  ; NEXT
`

/** Returns the bytes of a 32-bit number. Throws if it is larger. */
function hex(value) {
  const bytes = Buffer.alloc(4)
  bytes.writeUInt32LE(value)
  return bytes.toString('hex')
}
