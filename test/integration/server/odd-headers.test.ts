// Responses to requests with unusual header fields. Checked with real etcd too where that is installed, so that the
// table stays correct.
import t from 'tap'
import { missingReference } from '../../support/reference-etcd.ts'
import type { ServerKind } from '../../support/server.ts'
import { Workbench } from '../../support/workbench.ts'
import { ODD_CASES, type OddCase } from './odd-headers.ts'
import { type Frame, RawClient, frame, literal } from '#support/net/http2.ts'

const USUAL = {
  ':method': 'POST',
  ':scheme': 'http',
  ':path': '/etcdserverpb.KV/Range',
  ':authority': 'x',
  'content-type': 'application/grpc',
  te: 'trailers',
}
/** Key "a", serializable. */
const RANGE = Buffer.from('00 00 00 00 05 0a 01 61 38 01'.replaceAll(' ', ''), 'hex')
const TOGETHER = 16
const [DATA, HEADERS, RST_STREAM] = [0, 1, 3]
const PROTOCOL_ERROR = 1

const fieldsOf = ({ replaced, first = [], added = [] }: OddCase): [string, string][] => {
  const usual = Object.entries({ ...USUAL, ...replaced }).filter(
    (field): field is [string, string] => field[1] !== undefined,
  )
  return [...first, ...usual, ...added].map(([name, value]) => [name, value])
}

/** Returns the response in the notation of the table. */
async function answerOf(port: number, fields: readonly [string, string][]): Promise<string> {
  const client = new RawClient(port)
  const block = Buffer.concat(fields.map(([name, value]) => literal(name, value)))
  client.start(frame(HEADERS, 4, 1, block), frame(DATA, 1, 1, RANGE))
  const isLast = ({ type, flags, id }: Frame): boolean =>
    id === 1 && (type === RST_STREAM || ((type === DATA || type === HEADERS) && (flags & 1) === 1))
  await client.until(({ frames }) => frames.some(isLast))
  const frames = client.frames.filter(({ id }) => id === 1)
  const known = new Map(
    frames
      .filter(({ type }) => type === HEADERS)
      .flatMap((received) => client.fieldsOf(received))
      .map((text) => [text.slice(0, text.indexOf(': ', 1)), text.slice(text.indexOf(': ', 1) + 2)]),
  )
  client.close()
  if (known.size === 0) return frames.at(-1)?.payload.readUInt32BE(0) === PROTOCOL_ERROR ? 'reset' : 'reset otherwise'
  const [http, code, text] = [':status', 'grpc-status', 'grpc-message'].map((name) => known.get(name) ?? '')
  return http === '200' && code === '0' && frames.some(({ type }) => type === DATA)
    ? 'served'
    : `${http} ${code} ${decodeURIComponent(text ?? '')}`
}

for (const kind of ['quorate', 'reference'] satisfies ServerKind[]) {
  const skip = kind === 'reference' && missingReference('3.7')
  t.test(`handles unusual header fields: ${kind}`, { skip }, async (t) => {
    const server = await new Workbench(t).start(kind)
    for (let i = 0; i < ODD_CASES.length; i += TOGETHER) {
      await Promise.all(
        ODD_CASES.slice(i, i + TOGETHER).map(async (odd) => {
          const fields = fieldsOf(odd)
          const expected = kind === 'reference' ? (odd.etcdAnswer ?? odd.answer) : odd.answer
          t.equal(await answerOf(server.clientPort, fields), expected, JSON.stringify({ ...odd, answer: undefined }))
        }),
      )
    }
  })
}
