// `quorate get`, `put` and `del`: etcdctl's commands with their commonest flags.

import { buffer } from 'node:stream/consumers'
import { EMPTY_BYTES, type LeaseId, prefixEndBytes, quote } from '../../../base/index.js'
import { etcdserverpb, messageOf } from '../../../proto/index.js'
import { type FlagValues, boolFlag, textFlag } from '../common/flags.js'
import { wantsJson } from '../common/format.js'
import { CommandFailed, Exit, badArguments } from '../common/run.js'
import { decodeKeyValue, goJson, linesOf, pairOf } from './etcdctl-output.js'
import { Session, keyCommand, print } from './session.js'
import { keyText } from './text.js'
import { SECRETS_FLAG, YAML_FLAG, formatOf, yamlHead, yamlText } from './values.js'

const { KVService, SortOrder, SortTarget } = etcdserverpb
const ZERO = Uint8Array.of(0)

export const PREFIX_FLAG = boolFlag('prefix', 'all keys with this prefix')
const FROM_KEY_FLAG = boolFlag('from-key', 'all keys from this one on, in byte order')

/** Reads the arguments `key [range_end]`. */
export function rangeOf(
  name: string,
  args: readonly string[],
  isPrefix: boolean,
  isFromKey = false,
): { key: Uint8Array; rangeEnd: Uint8Array } {
  const [key, end] = args.map((arg) => Buffer.from(arg))
  if (key === undefined || args.length > 2)
    throw badArguments(`${name} command needs one argument as key and an optional argument as range_end`)
  if (isPrefix && isFromKey)
    throw badArguments('`--prefix` and `--from-key` cannot be set at the same time, choose one')
  if (!isPrefix && !isFromKey) return { key, rangeEnd: end ?? EMPTY_BYTES }
  if (end !== undefined)
    throw badArguments('too many arguments, only accept one argument when `--prefix` or `--from-key` is set')
  return { key: key.length === 0 ? ZERO : key, rangeEnd: isPrefix ? prefixEndBytes(key) : ZERO }
}

function choiceOf<T>(flags: FlagValues, name: string, what: string, choices: Readonly<Record<string, T>>): T {
  const given = flags.text(name)
  const found = Object.entries(choices).find(([choice]) => choice === given.toUpperCase())
  if (found === undefined) throw new CommandFailed(`bad ${what} ${quote(given)}`, Exit.badFormat)
  return found[1]
}

export const get = keyCommand('get', {
  usage: '<key> [range_end] [flags]',
  summary: 'Gets a key or a range of keys',
  details: 'With -w yaml, it prints Kubernetes objects as kubectl does.',
  flags: [
    PREFIX_FLAG,
    FROM_KEY_FLAG,
    { name: 'rev', kind: 'int', value: '0', help: 'revision to read at' },
    { name: 'limit', kind: 'int', value: '0', help: 'largest number of results' },
    textFlag('order', '', 'order of the results: ASCEND or DESCEND'),
    textFlag('sort-by', '', 'field to sort by: CREATE, KEY, MODIFY, VALUE or VERSION'),
    textFlag('consistency', 'l', 'linearizable (l) or serializable (s)'),
    boolFlag('keys-only', 'get only the keys'),
    boolFlag('count-only', 'get only the number of keys'),
    boolFlag('print-value-only', 'print only the values'),
    YAML_FLAG,
    SECRETS_FLAG,
  ],
  run: async (flags, args) => {
    const format = formatOf(flags)
    const [keysOnly, countOnly] = [flags.isOn('keys-only'), flags.isOn('count-only')]
    if (keysOnly && countOnly)
      throw badArguments('`--keys-only` and `--count-only` cannot be set at the same time, choose one')
    const { KEY, VERSION, CREATE, MOD, VALUE } = SortTarget
    const request = {
      ...rangeOf('get', args, flags.isOn('prefix'), flags.isOn('from-key')),
      revision: flags.count('rev'),
      limit: flags.count('limit'),
      sortOrder: choiceOf(flags, 'order', 'sort order', { ...SortOrder, '': SortOrder.NONE }),
      sortTarget: choiceOf(flags, 'sort-by', 'sort target', { '': KEY, KEY, VERSION, CREATE, MODIFY: MOD, VALUE }),
      serializable: choiceOf(flags, 'consistency', 'consistency', { L: false, S: true }),
      keysOnly,
      countOnly,
    }
    const response = await (await Session.open(flags)).range(request)
    if (format === 'json') return print(`${goJson(response)}\n`)
    if (countOnly) return print(`${response.count}\n`)
    if (format === 'yaml') {
      for (const kv of response.kvs.map(decodeKeyValue)) {
        const isAlone = request.rangeEnd.length === 0 && !keysOnly
        const head = isAlone ? '' : yamlHead(flags.isOn('print-value-only') ? [] : [keyText(kv.key)])
        await print(head + (keysOnly ? '' : await yamlText(kv, flags.isOn(SECRETS_FLAG.name))))
      }
      return
    }
    const first = flags.isOn('print-value-only') ? 1 : 0
    await print(linesOf(response.kvs.flatMap((kv) => pairOf(kv).slice(first))))
  },
})

export const put = keyCommand('put', {
  usage: '<key> [value] [flags]',
  summary: 'Puts a key into the store',
  details: 'Without a value, it reads one from standard input. A value that starts with - must follow --.',
  flags: [
    textFlag('lease', '0', 'ID of a lease to attach the key to, in hex'),
    boolFlag('prev-kv', 'print the previous value'),
  ],
  run: async (flags, args) => {
    const isJson = wantsJson(flags)
    const [key, given] = args.map((arg) => Buffer.from(arg))
    const lease = flags.text('lease')
    if (!/^[\da-f]{1,16}$/i.test(lease)) throw badArguments(`bad lease ID ${quote(lease)}, expecting ID in Hex`)
    const usage = 'put command needs 1 argument and input from stdin or 2 arguments'
    if (key === undefined || args.length > 2) throw badArguments(usage)
    // A prompt for the password comes before the value.
    const session = await Session.open(flags)
    const value = given ?? (await buffer(process.stdin))
    if (given === undefined && value.length === 0) throw badArguments(usage)
    const fields = {
      key,
      value,
      lease: BigInt.asIntN(64, BigInt(`0x${lease}`)) as LeaseId,
      prevKv: flags.isOn('prev-kv'),
    }
    const response = await session.call(KVService, KVService.methods.put, messageOf(etcdserverpb.PutRequest, fields))
    await print(isJson ? `${goJson(response)}\n` : linesOf(['OK', ...pairOf(response.prevKv)]))
  },
})

export const del = keyCommand('del', {
  usage: '<key> [range_end] [flags]',
  summary: 'Deletes a key or a range of keys',
  flags: [PREFIX_FLAG, FROM_KEY_FLAG, boolFlag('prev-kv', 'print the deleted keys and values')],
  run: async (flags, args) => {
    const isJson = wantsJson(flags)
    const range = rangeOf('del', args, flags.isOn('prefix'), flags.isOn('from-key'))
    const request = messageOf(etcdserverpb.DeleteRangeRequest, { ...range, prevKv: flags.isOn('prev-kv') })
    const response = await (await Session.open(flags)).call(KVService, KVService.methods.deleteRange, request)
    await print(
      isJson ? `${goJson(response)}\n` : linesOf([`${response.deleted}`, ...response.prevKvs.flatMap(pairOf)]),
    )
  },
})
