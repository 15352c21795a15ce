// Machine code that runs before Node.js, and creates the files in memory from which start.cjs loads the native addons.
// JavaScript cannot call memfd_create (docs/internals/design/0027-one-executable.md). For each file it does this:
//
//   fd = memfd_create("quorate-addon", MFD_CLOEXEC);
//   fcntl(fd, F_DUPFD_CLOEXEC, 3);     // A closed standard stream must not become the file.
//   close(fd);
//
// It ignores errors: a negative `fd` only fails the other two calls, and start.cjs reports that the file is missing. It
// leaves the stack alone, and the one register that the dynamic linker passes to a program.

const NAME = Buffer.from('quorate-addon\0')

/** Returns the code that creates `count` files, and then jumps to the address `next`. It runs at any address. */
export const entryCode = (arch, count, next) => Buffer.concat([{ x64, arm64 }[arch](count, next), NAME])

const x64 = (count, next) =>
  Buffer.from(
    [
      [0xf3, 0x0f, 0x1e, 0xfa], //       endbr64
      [0x49, 0x89, 0xd4], //             mov %rdx, %r12
      [0xbb, ...word(count)], //         mov $count, %ebx
      [0x48, 0x8d, 0x3d, ...word(52)], // 1: lea NAME(%rip), %rdi
      [0xbe, ...word(1)], //             mov $MFD_CLOEXEC, %esi
      [0xb8, ...word(319)], //           mov $SYS_memfd_create, %eax
      [0x0f, 0x05], //                   syscall
      [0x89, 0xc7], //                   mov %eax, %edi
      [0xbe, ...word(1030)], //          mov $F_DUPFD_CLOEXEC, %esi
      [0xba, ...word(3)], //             mov $3, %edx
      [0xb8, ...word(72)], //            mov $SYS_fcntl, %eax
      [0x0f, 0x05], //                   syscall
      [0xb8, ...word(3)], //             mov $SYS_close, %eax
      [0x0f, 0x05], //                   syscall
      [0xff, 0xcb], //                   dec %ebx
      [0x75, -49], //                    jnz 1b
      [0x4c, 0x89, 0xe2], //             mov %r12, %rdx
      [0xb8, ...word(next)], //          mov $next, %eax
      [0xff, 0xe0], //                   jmp *%rax
    ].flat(),
  )

const arm64 = (count, next) =>
  Buffer.from(
    [
      0xd50324df, //                     bti jc
      0xaa0003f3, //                     mov x19, x0
      0xd2800014 + count * 32, //        mov x20, #count
      0x10000260, //                  1: adr x0, NAME
      0xd2800021, //                     mov x1, #MFD_CLOEXEC
      0xd28022e8, //                     mov x8, #SYS_memfd_create
      0xd4000001, //                     svc #0
      0xaa0003f5, //                     mov x21, x0
      0xd28080c1, //                     mov x1, #F_DUPFD_CLOEXEC
      0xd2800062, //                     mov x2, #3
      0xd2800328, //                     mov x8, #SYS_fcntl
      0xd4000001, //                     svc #0
      0xaa1503e0, //                     mov x0, x21
      0xd2800728, //                     mov x8, #SYS_close
      0xd4000001, //                     svc #0
      0xf1000694, //                     subs x20, x20, #1
      0x54fffe61, //                     b.ne 1b
      0xaa1303e0, //                     mov x0, x19
      0x18000050, //                     ldr w16, 2f
      0xd61f0200, //                     br x16
      next, //                        2: .word next
      0, //                              .word 0
    ].flatMap(word),
  )

/** Returns the bytes of a 32-bit number. Throws if it is larger. */
function word(value) {
  const bytes = Buffer.alloc(4)
  bytes.writeUInt32LE(value)
  return [...bytes]
}
