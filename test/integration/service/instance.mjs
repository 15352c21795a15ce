// One instance of a service, written as a user of the installed package would. Its argument is JSON: the options of
// `startMember`, and those below. It prints events as lines of JSON, and takes commands over HTTP (see `fleet.ts`).
import { pbkdf2 } from 'node:crypto'
import { existsSync } from 'node:fs'
import { createServer } from 'node:http'
import { json } from 'node:stream/consumers'
import { setTimeout as delay } from 'node:timers/promises'
import { promisify } from 'node:util'
import { startMember } from 'quorate'

const RECORD_MS = 100
const { id, ttl, isIdle, ...options } = JSON.parse(process.argv[2])

const tell = (event, fields) => console.log(JSON.stringify({ event, atMs: Date.now(), ...fields }))
const logger = ({ level, message, fields }) => tell('log', { level, msg: message, fields })
const member = await startMember({ ...options, logger })
const { client } = member

/** Runs between the leader's look at its signal and its next write. */
let beforeWrite

/** Only the fence keeps two leaders from writing the same number, so a second write shows in the record's version. */
async function writeRecords(leadership) {
  for (let number = await client.count({ from: 'records/', to: 'records0' }); !leadership.signal.aborted; number++) {
    beforeWrite?.()
    const value = `${leadership.revision} ${id}`
    const { revision } = await client
      .put(`records/${String(number).padStart(8, '0')}`, value, { if: leadership })
      .catch((error) => {
        tell('failed', { code: error.code })
        throw error
      })
    tell('wrote', { number, value, revision })
    await delay(RECORD_MS, undefined, { signal: leadership.signal })
  }
}

/** Blocks the event loop until the file exists. */
function block({ path, spins }) {
  beforeWrite = undefined
  tell('blocked')
  const never = new Int32Array(new SharedArrayBuffer(4))
  while (!existsSync(path)) if (!spins) Atomics.wait(never, 0, 0, 50)
}

async function stop() {
  server.close()
  await member.close()
}

const commands = {
  status: () => client.cluster.status(),
  members: () => client.cluster.members(),
  put: async (key) => (await client.put(key, id)).revision,
  moveLeader: (to) => client.cluster.moveLeader(BigInt(to)),
  leader: async () => (await client.leader('writer'))?.value,
  candidates: async () => (await client.getPrefix('writer/')).map(({ value }) => value),
  records: async () =>
    (await client.getPrefix('records/')).map(({ key, value, version, modRevision }) => {
      return { number: Number(key.split('/')[1]), value, version, revision: modRevision }
    }),
  block: (how) => void setTimeout(block, 0, how),
  blockBeforeWrite: (how) => void (beforeWrite = () => block(how)),
  hash: async ({ count, iterations }) => {
    const hash = () => promisify(pbkdf2)('password', 'salt', iterations, 32, 'sha256')
    await Promise.all(Array.from({ length: count }, hash))
  },
  stop: () => void setTimeout(stop),
}

const server = createServer(async (request, response) => {
  const { name, argument } = await json(request)
  const answer = await Promise.resolve(commands[name](argument)).then(
    (result) => ({ result }),
    (error) => ({ error: error.message }),
  )
  response.setHeader('connection', 'close')
  response.end(JSON.stringify(answer, (_, value) => (typeof value === 'bigint' ? String(value) : value)))
})
process.once('SIGTERM', stop)
server.listen(0, '127.0.0.1', () => tell('ready', { port: server.address().port }))
if (!isIdle) await client.lead('writer', writeRecords, { value: id, ttl })
