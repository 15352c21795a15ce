// Machine code that runs before Node.js, and does the four things for which JavaScript comes too late
// (docs/internals/packaging.md). Each is one paragraph of entry-x64.s and of entry-arm64.s.
// entry-code.json has their bytes, so that a build needs no assembler.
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
//
// In front of it stands the one function that Node.js takes from libatomic (libatomic.mjs). V8 calls it only for 8 bytes.
//
//   bool __atomic_compare_exchange(size, *target, *expected, *desired) {
//     if (size != 8) trap();
//     atomically { found = *target; if (found == *expected) *target = *desired; }
//     isSame = found == *expected; *expected = found; return isSame;
//   }
import { readFileSync } from 'node:fs'

/** An option of the application that has no effect, and the length of `--jitless`. */
export const SPARE_FLAG = '--use-osr'
/** Offset of the entry point in the code. */
export const ENTRY_AT = 64

/**
 * Returns the code, which runs at any address. It takes the `count` of files, and its distances to the `spareFlag` and to
 * the code that runs `next`, where the sources have 0x11111111, 0x22222222 and 0x33333333.
 */
export function entryCode(arch, { count, spareFlag, next }) {
  const code = Buffer.from(JSON.parse(readFileSync(new URL('entry-code.json', import.meta.url), 'utf8'))[arch], 'hex')
  const offsets = [0x11, 0x22, 0x33].map((byte) => code.indexOf(Buffer.alloc(4, byte)))
  for (const [i, value] of [count, spareFlag, next].entries()) code.writeInt32LE(value, offsets[i])
  return code
}
