// `quorate watch`: prints the changes of a key or a range as etcdctl does, and resumes after a lost connection.

import { callFailure } from '../../../client/index.js'
import { Code, sleep } from '../../../env/index.js'
import { systemClock } from '../../../host/index.js'
import { etcdserverpb, messageOf, modRevisionOf, mvccpb } from '../../../proto/index.js'
import { boolFlag } from '../common/flags.js'
import { plainText, wantsJson } from '../common/format.js'
import { reasonOf } from '../common/members.js'
import { CommandFailed, Exit } from '../common/run.js'
import { goJson, linesOf, pairOf } from './etcdctl-output.js'
import { PREFIX_FLAG, rangeOf } from './kv.js'
import { Session, keyCommand, print, serversOf } from './session.js'

const { WatchService } = etcdserverpb
const RETRY_MS = 500
/** Makes a member without a leader end the stream, so that another one is used. */
const REQUIRE_LEADER = { hasleader: 'true' }

export const watch = keyCommand('watch', {
  usage: '<key> [range_end] [flags]',
  summary: 'Prints the changes of a key or a range of keys',
  flags: [
    PREFIX_FLAG,
    { name: 'rev', kind: 'int', value: '0', help: 'revision to start at' },
    boolFlag('prev-kv', 'print the previous value before each change'),
  ],
  run: async (flags, args) => {
    const isJson = wantsJson(flags)
    const create = messageOf(etcdserverpb.WatchCreateRequest, rangeOf('watch', args, flags.isOn('prefix')))
    create.startRevision = flags.count('rev')
    create.prevKv = flags.isOn('prev-kv')
    // Keeps the revision to resume at ahead of compactions.
    create.progressNotify = true
    const { endpoints, options } = await serversOf(flags)
    // The timers of the clock do not keep the process alive.
    setInterval(() => undefined, 2 ** 30)
    let session: Session | undefined = await Session.toAny({ endpoints, options }, Infinity)
    for (let attempt = 1; ; attempt++) {
      try {
        session ??= await Session.toAny({ endpoints: [endpoints[attempt % endpoints.length]!], options }, Infinity)
        await printEvents(session, create, isJson)
      } catch (error) {
        const code = callFailure(error)?.code ?? Code.unavailable
        if (error instanceof CommandFailed || !LOST.includes(code)) throw error
        if (session !== undefined) process.stderr.write(`Warning: ${reasonOf(error)}; reconnecting\n`)
      }
      session?.client.close()
      session = undefined
      await sleep(systemClock, RETRY_MS)
    }
  },
})

/** Codes of a stream whose server has gone. */
const LOST: readonly number[] = [Code.unavailable, Code.canceled, Code.internal, Code.deadlineExceeded]

/** Keeps `create.startRevision` at the first revision that was not printed. */
async function printEvents(session: Session, create: etcdserverpb.WatchCreateRequest, isJson: boolean): Promise<void> {
  const request = messageOf(etcdserverpb.WatchRequest, { createRequest: create })
  const { name, methods } = WatchService
  for await (const response of session.client.stream(
    name,
    methods.watch,
    request,
    Infinity,
    undefined,
    REQUIRE_LEADER,
  )) {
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
    if (isJson) await print(`{"Header":${goJson(header)},"Events":${goJson(events)},${rest}}\n`)
    else
      await print(
        linesOf(
          events.flatMap(({ type, kv, prevKv }) => [type === 0 ? 'PUT' : 'DELETE', ...pairOf(prevKv), ...pairOf(kv)]),
        ),
      )
  }
}
