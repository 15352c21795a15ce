// Prints results in the format of `--write-out`.

import { encodeLosslessText } from '../../../../proto/index.ts'
import { CommandFailed, Exit } from '../../common/run.ts'
import { fields } from './fields.ts'
import { json } from './json.ts'
import { protobuf } from './protobuf.ts'
import { type PrintOptions, type PrinterOutput, type Printer, type PrintableResults, lazyFlatMap } from './result.ts'
import { simple } from './simple.ts'
import { table } from './table.ts'

const PRINTERS: Readonly<Record<string, Printer>> = { fields, json, protobuf, simple, table }
const LINE_END = Buffer.from('\n')
const CHUNK_BYTES = 65_536

export const FORMATS = Object.keys(PRINTERS)

/** Returns the output in chunks. A short result is a single one, so that it is written at once. */
export function* chunksOf(printed: PrinterOutput): Generator<Uint8Array> {
  if (printed instanceof Uint8Array) {
    yield printed
    return
  }
  const pieces = 'pieces' in printed ? printed.pieces : lazyFlatMap(printed, (line) => [line, LINE_END])
  const parts: Uint8Array[] = []
  let sizeBytes = 0
  for (const piece of pieces) {
    const bytes = typeof piece === 'string' ? encodeLosslessText(piece) : piece
    parts.push(bytes)
    if ((sizeBytes += bytes.length) < CHUNK_BYTES) continue
    yield Buffer.concat(parts.splice(0))
    sizeBytes = 0
  }
  if (sizeBytes > 0) yield Buffer.concat(parts)
}

/** @throws CommandFailed if `format` does not have this kind of result */
export function printerOf<Kind extends keyof PrintableResults>(
  format: string,
  kind: Kind,
): (result: PrintableResults[Kind], options: PrintOptions) => PrinterOutput {
  const print = PRINTERS[format]?.[kind]
  if (print === undefined) throw new CommandFailed(`${format} not supported as output format`, Exit.badFormat)
  return print
}
