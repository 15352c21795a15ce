// `quorate history`: the stored revisions of a key, newest first, each with its change and its author.

import { isUtf8 } from 'node:buffer'
import { structuredPatch } from 'diff'
import { EMPTY_BYTES, NO_LEASE, equalBytes, errorText, keyOf } from '../../../base/index.js'
import { hexLease, messageOf, type mvccpb, quoratepb } from '../../../proto/index.js'
import { type AuditLine, matches, readLogs } from '../../../telemetry/audit/index.js'
import { fileError } from '../common/file-error.js'
import { type FlagValues, textFlag, uintFlag } from '../common/flags.js'
import { plainText, wantsJson } from '../common/format.js'
import { CommandFailed, badArguments } from '../common/run.js'
import { bytesText } from '../common/status-text.js'
import { decodeKeyValue } from './etcdctl-output.js'
import { ESCAPED_FLAG, Session, countWithin, keyArgument, keyCommand, print } from './session.js'
import { keyText, valueText } from './text.js'

const AUDIT_VARIABLE = 'ETCD_QUORATE_AUDIT_OUTPUT'
const AUTHOR_FIELDS = ['time', 'call', 'user', 'certificate', 'address', 'agent', 'origin']
/** Beyond this many changed lines, all of the old and the new value are shown. */
const EDITS_MAX = 2000
/** A value of one line is split like JSON from this length on. */
const LONG_LINE = 100

/** Fields of the audit line that made a revision. */
type Author = Readonly<Record<string, string>>

export const history = keyCommand('history', {
  usage: '<key> [flags]',
  summary: 'Shows the revisions of a key since the last compaction, with their changes and who made them',
  details: `Authors come from audit logs: those of --audit, else the file that ${AUDIT_VARIABLE} names.`,
  flags: [
    uintFlag('limit', '20', 'number of revisions to show'),
    uintFlag('rev', '0', 'newest revision to show'),
    textFlag('audit', '', 'audit log of a member; may be repeated'),
    ESCAPED_FLAG,
  ],
  run: async (flags, args) => {
    if (args.length !== 1) throw badArguments('history needs one key')
    const isJson = wantsJson(flags)
    const key = keyArgument(flags, args[0]!)
    const limit = countWithin(flags, 'limit', 1, 999)
    const session = await Session.open(flags)
    // The revision before the last one is the base of its difference.
    const request = messageOf(quoratepb.HistoryRequest, {
      key,
      revision: flags.count('rev'),
      limit: limit + 1,
    })
    const { revisions, compactRevision } = await session.inspect(quoratepb.InspectService.methods.history, request)
    const compacted = compactRevision > 0 ? `history before revision ${compactRevision} is compacted` : ''
    if (revisions.length === 0)
      throw new CommandFailed(`${keyText(key)} has no revisions${compacted && `; ${compacted}`}`)
    const authors = await authorsOf(flags, key, new Set(revisions.map(({ revision }) => revision)))
    const read = async (found: quoratepb.KeyRevision | undefined): Promise<mvccpb.KeyValue | undefined> => {
      if (found === undefined || found.deleted) return undefined
      return (await session.range({ key, revision: Math.max(found.revision, compactRevision) })).kvs.map(
        decodeKeyValue,
      )[0]
    }
    let kv = await read(revisions[0])
    for (const [i, { revision }] of revisions.slice(0, limit).entries()) {
      const before = await read(revisions[i + 1])
      await print((isJson ? revisionJson : revisionText)(revision, kv, before, authors.get(revision)))
      if (!isJson && i === revisions.length - 1 && kv?.version !== 1 && compacted) await print(`The ${compacted}.\n`)
      kv = before
    }
    if (!isJson && revisions.length > limit) await print(`Older revisions: --rev ${revisions[limit]!.revision}\n`)
  },
})

async function authorsOf(
  flags: FlagValues,
  key: Uint8Array,
  revisions: ReadonlySet<number>,
): Promise<Map<number, Author>> {
  const variable = process.env[AUDIT_VARIABLE] ?? ''
  const paths = flags.isGiven('audit') ? flags.texts('audit') : /^$|^(unix|tcp):/.test(variable) ? [] : [variable]
  const query = { key: keyOf(key) }
  const isWanted = (line: AuditLine): boolean =>
    revisions.has(line['revision'] as number) && line['revisionBefore'] !== line['revision'] && matches(line, query)
  const authors = new Map<number, Author>()
  try {
    for await (const line of readLogs(paths, {
      isWanted,
      onLoss: (text) => process.stderr.write(`Warning: ${text}\n`),
    })) {
      const revision = line['revision'] as number
      // The member that received the call knows more than the others.
      if (line['via'] === 'log' && authors.has(revision)) continue
      const known = AUTHOR_FIELDS.flatMap((name) =>
        typeof line[name] === 'string' ? [[name, plainText(line[name])]] : [],
      )
      authors.set(revision, Object.fromEntries(known) as Author)
    }
  } catch (error) {
    const failure = fileError(error, paths.join(', '))
    if (flags.isGiven('audit')) throw failure
    process.stderr.write(`Warning: no authors: ${errorText(failure)}\n`)
  }
  return authors
}

type Printer = (revision: number, kv?: mvccpb.KeyValue, before?: mvccpb.KeyValue, author?: Author) => string

const revisionJson: Printer = (revision, kv, _before, author) => {
  const lease = kv === undefined || kv.lease === NO_LEASE ? undefined : hexLease(kv.lease)
  const value = kv && Buffer.from(kv.value).toString('base64')
  return `${JSON.stringify({ revision, deleted: kv === undefined, version: kv?.version, lease, value, author })}\n`
}

const revisionText: Printer = (revision, kv, before, author = {}) => {
  const { time, call, ...client } = author
  const who = Object.entries(client).map(([name, text]) => ` ${name}=${text}`)
  const by = time === undefined ? '' : `  ${time} ${call}${who.join('')}\n`
  if (kv === undefined) return `revision ${revision}: deleted\n${by}\n`
  const lease = kv.lease === NO_LEASE ? '' : `, lease ${hexLease(kv.lease)}`
  const what = kv.version === 1 ? 'created' : `version ${kv.version}`
  const lines = changeLines(kv.version === 1 ? undefined : before?.value, kv.value)
  return `revision ${revision}: ${what}, ${bytesText(kv.value.length)}${lease}\n${by}${lines.map((line) => `  ${line}\n`).join('')}\n`
}

/** Returns a unified diff, or the whole value where there is none to compare it with. */
export function changeLines(before: Uint8Array | undefined, after: Uint8Array): string[] {
  if (before !== undefined && equalBytes(before, after)) return ['(the same value)']
  if (!isText(after)) return ['(binary value)']
  const [old, now] = [before !== undefined && isText(before) ? before : EMPTY_BYTES, after].map(textOf) as [
    string,
    string,
  ]
  const all = (sign: string, text: string): string[] =>
    text === ''
      ? []
      : text
          .slice(0, -1)
          .split('\n')
          .map((line) => sign + line)
  const hunks = structuredPatch('', '', old, now, '', '', { context: 2, maxEditLength: EDITS_MAX })?.hunks
  if (hunks === undefined) return [...all('-', old), ...all('+', now)]
  return hunks.flatMap(({ lines, newStart }) => (newStart > 1 ? [`@@ line ${newStart}`, ...lines] : lines))
}

const isText = (value: Uint8Array): boolean => isUtf8(value) && !value.includes(0)

/** Returns lines that all end with a line break. Compact JSON is split after its commas, without changing a character. */
function textOf(value: Uint8Array): string {
  const text = valueText(value)
  const isCompactJson = text.length > LONG_LINE && /^[[{]/.test(text) && !text.trimEnd().includes('\n')
  const split = isCompactJson ? text.replace(/"(?:[^"\\]|\\.)*"?|,/g, (token) => (token === ',' ? ',\n' : token)) : text
  return split === '' ? '' : `${split}\n`
}
