// `quorate watch`: prints the changes of a key or a range as etcdctl does, and resumes after a lost connection.

import { type Endpoint, EtcdError } from '../../../client/index.js'
import { isOfKubernetes } from '../../../kubernetes/index.js'
import { etcdserverpb, messageOf, modRevisionOf, mvccpb } from '../../../proto/index.js'
import { boolFlag } from '../common/flags.js'
import { plainText } from '../common/format.js'
import { reasonOf } from '../common/members.js'
import { reachChosen } from '../common/own-server.js'
import { CommandFailed, Exit } from '../common/run.js'
import { decodeKeyValue, goJson, linesOf, pairOf } from './etcdctl-output.js'
import { PREFIX_FLAG, rangeOf } from './kv.js'
import { keyCommand, print } from './session.js'
import { keyText } from './text.js'
import { SECRETS_FLAG, YAML_FLAG, changeLines, formatOf, managerOf, yamlHead, yamlText } from './values.js'

const { WatchService } = etcdserverpb

interface Output {
  readonly format: ReturnType<typeof formatOf>
  readonly showsPrevious: boolean
  readonly showSecrets: boolean
}

/** Programs that read the simple format get the bytes, as from etcdctl. */
const isForPeople = ({ format }: Output): boolean =>
  format === 'yaml' || (format === 'simple' && process.stdout.isTTY === true)

export const watch = keyCommand('watch', {
  usage: '<key> [range_end] [flags]',
  summary: 'Prints the changes of a key or a range of keys',
  details: 'With -w yaml, and in a terminal, it shows Kubernetes objects as YAML, with what has changed.',
  flags: [
    PREFIX_FLAG,
    { name: 'rev', kind: 'int', value: '0', help: 'revision to start at' },
    boolFlag('prev-kv', 'print the previous value before each change'),
    YAML_FLAG,
    SECRETS_FLAG,
  ],
  run: async (flags, args) => {
    const output: Output = {
      format: formatOf(flags),
      showsPrevious: flags.isOn('prev-kv'),
      showSecrets: flags.isOn(SECRETS_FLAG.name),
    }
    const create = messageOf(etcdserverpb.WatchCreateRequest, rangeOf('watch', args, flags.isOn('prefix')))
    create.startRevision = flags.count('rev')
    create.prevKv = output.showsPrevious || isForPeople(output)
    // Keeps the revision to resume at ahead of compactions.
    create.progressNotify = true
    const endpoints = await reachChosen(flags)
    await endpoints.follow((endpoint) => printEvents(endpoint, create, output), {
      onLost: (error, url) => {
        if (url !== undefined) process.stderr.write(`Warning: ${reasonOf(error)}; reconnecting\n`)
      },
    })
  },
})

/** Keeps `create.startRevision` at the first revision that was not printed. */
async function printEvents(
  endpoint: Endpoint,
  create: etcdserverpb.WatchCreateRequest,
  output: Output,
): Promise<never> {
  const request = messageOf(etcdserverpb.WatchRequest, { createRequest: create })
  for await (const response of endpoint.stream(WatchService, WatchService.methods.watch, request, {
    needsLeader: true,
  })) {
    const { header, created, canceled, cancelReason, compactRevision } = response
    if (canceled || compactRevision > 0) {
      const reason = compactRevision > 0 ? 'etcdserver: mvcc: required revision has been compacted' : cancelReason
      throw new CommandFailed(`watch was canceled (${plainText(reason)})`, Exit.interrupted)
    }
    const events = response.events.map((event) => mvccpb.EventCodec.decode(event))
    const last = events.at(-1)?.kv
    if (last === undefined) {
      if (!created || create.startRevision === 0)
        create.startRevision = Math.max(create.startRevision, header!.revision + 1)
      continue
    }
    create.startRevision = modRevisionOf(last) + 1
    const rest = '"CompactRevision":0,"Canceled":false,"Created":false,"CancelReason":""'
    if (output.format === 'json') await print(`{"Header":${goJson(header)},"Events":${goJson(events)},${rest}}\n`)
    else if (!isForPeople(output)) await print(linesOf(events.flatMap((event) => plainLines(event, output))))
    else for (const event of events) await print(await readableEvent(event, output))
  }
  throw new EtcdError('UNAVAILABLE', 'the server ended the watch')
}

const typeText = ({ type }: mvccpb.Event): string => (type === 0 ? 'PUT' : 'DELETE')

const plainLines = (event: mvccpb.Event, { showsPrevious }: Output): (string | Uint8Array)[] => [
  typeText(event),
  ...pairOf(showsPrevious ? event.prevKv : undefined),
  ...pairOf(event.kv),
]

/** In YAML, each event is a document whose comments tell the change. A terminal gets only the change. */
async function readableEvent(event: mvccpb.Event, output: Output): Promise<string | Uint8Array> {
  const { format, showsPrevious, showSecrets } = output
  const [kv, before] = [decodeKeyValue(event.kv!), event.prevKv && decodeKeyValue(event.prevKv)]
  const isPut = event.type === 0
  if (format === 'simple' && ![kv, before].some((one) => one && isOfKubernetes(one.key, one.value)))
    return linesOf(plainLines(event, output))
  const manager = isPut ? managerOf(before?.value, kv.value) : undefined
  const title = `${typeText(event)} ${keyText(kv.key)}, revision ${kv.modRevision}${manager ? `, by ${plainText(manager)}` : ''}`
  const hasDiff = isPut && (format === 'simple' || before !== undefined)
  const lines = hasDiff ? await changeLines(kv.key, before?.value, kv.value, showSecrets) : []
  const previous = showsPrevious && before ? await yamlText(before, showSecrets) : undefined
  const previousLines = previous === undefined ? [] : ['previous value:', ...previous.trimEnd().split('\n'), '']
  const comments = [title, ...[...previousLines, ...lines].map((line) => `  ${line}`)]
  if (format === 'simple') return `${comments.join('\n')}\n`
  return yamlHead(comments) + (isPut ? await yamlText(kv, showSecrets) : '')
}
