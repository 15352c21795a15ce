// Node.js needs libatomic for one function, and minimal systems lack that library. This changes the tables of the
// dynamic linker (man 5 elf), so that Node.js calls the function of entry-code.mjs instead.

const LIBRARY = 'libatomic.so.1'
const FUNCTION = '__atomic_compare_exchange'
const SECTION = { dynamic: 6, symbols: 11, neededVersions: 0x6ffffffe, symbolVersions: 0x6fffffff }
const [SECTION_BYTES, SYMBOL_BYTES, DYNAMIC_BYTES] = [64, 24, 16]
const DT_NEEDED = 1
/** The binding STB_LOCAL with the type STT_FUNC. */
const LOCAL_FUNCTION = 2

/** Changes `node`, whose table of `count` sections is at `sectionsAt`. The function will be at `address`. */
export function replaceLibatomic(node, sectionsAt, count, address) {
  const word = (at) => node.readUInt32LE(at)
  const sections = Array.from({ length: count }, (_, i) => sectionsAt + i * SECTION_BYTES)
  const sectionOf = (type) => sections.find((at) => word(at + 4) === type)
  const startOf = (section) => word(section + 24)
  const rowsOf = (section, rowBytes) =>
    Array.from({ length: word(section + 32) / rowBytes }, (_, i) => startOf(section) + i * rowBytes)
  const texts = startOf(sections[word(sectionOf(SECTION.symbols) + 40)])
  const textAt = (at) => node.toString('latin1', texts + word(at), node.indexOf(0, texts + word(at)))

  // Each library has the offset of its name at 4, of its first version at 8, and of the next library at 12.
  const libraries = [startOf(sectionOf(SECTION.neededVersions))]
  while (word(libraries.at(-1) + 12) !== 0) libraries.push(libraries.at(-1) + word(libraries.at(-1) + 12))
  const [atomic, libc] = [LIBRARY, 'libc.so.6'].map((name) => libraries.find((at) => textAt(at + 4) === name))
  if (atomic === undefined) throw new Error(`Node.js no longer needs ${LIBRARY}`)
  // Each version has the hash of its name at 0, its number at 6, and the offset of its name at 8.
  const [version, libcVersion] = [atomic, libc].map((at) => at + word(at + 8))

  const versions = startOf(sectionOf(SECTION.symbolVersions))
  const used = rowsOf(sectionOf(SECTION.symbols), SYMBOL_BYTES).filter(
    (_, i) => node.readUInt16LE(versions + 2 * i) === node.readUInt16LE(version + 6),
  )
  if (node.readUInt16LE(atomic + 2) !== 1 || used.map(textAt).join() !== FUNCTION)
    throw new Error(`Node.js must need only ${FUNCTION} of ${LIBRARY}`)
  node.writeUInt8(LOCAL_FUNCTION, used[0] + 4)
  // With any section, the symbol counts as defined.
  node.writeUInt16LE(1, used[0] + 6)
  node.writeBigUInt64LE(BigInt(address), used[0] + 8)

  // Naming libc once more is simpler than removing rows.
  const isNeed = (at) => word(at) === DT_NEEDED && textAt(at + 8) === LIBRARY
  const need = rowsOf(sectionOf(SECTION.dynamic), DYNAMIC_BYTES).find(isNeed)
  for (const [to, from] of [
    [need + 8, libc + 4],
    [atomic + 4, libc + 4],
    [version, libcVersion],
    [version + 8, libcVersion + 8],
  ])
    node.writeUInt32LE(word(from), to)
}
