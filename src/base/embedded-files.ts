// Files of the bundle when they are inside the executable, whose first script (scripts/executable/start.cjs) provides them.

type Files = ReadonlyMap<string, Buffer>

/** Returns the frozen bytes of each file by its path; undefined when the bundle is on the disk. */
export const embeddedFiles = (): Files | undefined =>
  Reflect.get(globalThis, Symbol.for('quorate.embeddedFiles')) as Files | undefined
