// Prints results in the format of `--write-out`.

import { bytesOfText } from '../../../../proto/index.js'
import { CommandFailed, Exit } from '../../common/run.js'
import { fields } from './fields.js'
import { json } from './json.js'
import { protobuf } from './protobuf.js'
import type { PrintOptions, Printed, Printer, Results } from './result.js'
import { simple } from './simple.js'
import { table } from './table.js'

const PRINTERS: Readonly<Record<string, Printer>> = { fields, json, protobuf, simple, table }
const LINE_END = Buffer.from('\n')

export const FORMATS = Object.keys(PRINTERS)

export const bytesOf = (printed: Printed): Uint8Array =>
  printed instanceof Uint8Array
    ? printed
    : Buffer.concat(printed.flatMap((line) => [typeof line === 'string' ? bytesOfText(line) : line, LINE_END]))

/** @throws CommandFailed if `format` does not have this kind of result */
export function printerOf<Kind extends keyof Results>(
  format: string,
  kind: Kind,
): (result: Results[Kind], options: PrintOptions) => Printed {
  const print = PRINTERS[format]?.[kind]
  if (print === undefined) throw new CommandFailed(`${format} not supported as output format`, Exit.badFormat)
  return print
}
