// The store of the witness against moto, and against servers that hang, reset or answer oddly.

import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { type IncomingMessage, type ServerResponse, createServer } from 'node:http'
import type { AddressInfo, Socket } from 'node:net'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { RateLimited, silentLogger } from '#src/env/index.ts'
import { systemResolver } from '#src/host/index.ts'
import { S3WitnessStore } from '#src/s3/witness-store.ts'
import { rejects } from '#support/match.ts'
import { ObjectStorage, missingObjectStorage, storageEnvironment } from '../../support/object-storage.ts'
import { waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'
import { acceptedConditions } from './conditions.ts'

type Answer = (response: ServerResponse, request: IncomingMessage) => unknown

const object =
  (body = 'record'): Answer =>
  (response) =>
    response.writeHead(200, { etag: '"tag"' }).end(body)
const refusal =
  (status: number, code: string, detail = ''): Answer =>
  (response) =>
    response.writeHead(status).end(`<Error><Code>${code}</Code><Message>no</Message>${detail}</Error>`)
const hang: Answer = () => undefined
/** Sends bytes for as long as the connection takes them. */
const endless =
  (status: number): Answer =>
  (response) => {
    const write = (): unknown => response.write('x'.repeat(1000), (error) => error || setImmediate(write))
    response.writeHead(status, { etag: '"tag"' })
    write()
  }

async function mock(t: Test, bucket = 'bucket') {
  const workbench = new Workbench(t)
  const server = workbench.own(
    createServer((request, response) => {
      state.requests.push(request)
      request.resume().on('end', () => state.answer(response, request))
    }),
  )
  const state = { answer: object(), requests: [] as IncomingMessage[], sockets: [] as Socket[] }
  // Only the client may close idle connections.
  server.keepAliveTimeout = 0
  server.on('connection', (socket) => state.sockets.push(socket))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const { port } = server.address() as AddressInfo
  const [url, directory, before] = [`http://127.0.0.1:${port}`, workbench.directory(), process.env]
  t.teardown(() => void (process.env = before))
  // The store must ignore this setting.
  process.env = { ...storageEnvironment(url, directory), AWS_MAX_ATTEMPTS: '5' }
  const store = workbench.own(new S3WitnessStore({ bucket, prefix: 'p' }, silentLogger))
  const never = new AbortController().signal
  return Object.assign(state, {
    server,
    url,
    port,
    directory,
    store,
    read: (signal = never) => store.read('w', signal),
    swap: (tag: string | undefined, signal = never) => store.swap('w', tag, Buffer.from('new'), signal),
    allClosed: () => waitFor('closed connections', () => state.sockets.every(({ destroyed }) => destroyed)),
  })
}

t.test('moto refuses every wrong condition', { skip: missingObjectStorage() }, async (t) => {
  t.same(await acceptedConditions(t, ObjectStorage.start), [])
})

t.test('only the refusal of a condition is false, and no request is repeated', async (t) => {
  const s3 = await mock(t)
  const page: Answer = (response) => response.end('<html>Please log in</html>')
  const cases: [Answer, string | undefined, boolean | RegExp][] = [
    [object(''), '"old"', true],
    [refusal(412, 'PreconditionFailed'), undefined, false],
    [refusal(409, 'ConditionalRequestConflict'), '"old"', false],
    [refusal(404, 'NoSuchKey'), '"old"', false],
    [refusal(404, 'NoSuchKey'), undefined, /NoSuchKey/],
    [refusal(404, 'NoSuchBucket'), '"old"', /^s3:\/\/bucket\/p\/w: no such bucket$/],
    [refusal(409, 'OperationAborted'), '"old"', /OperationAborted/],
    [refusal(403, 'AccessDenied'), '"old"', /the user may not write objects/],
    [refusal(400, 'ExpiredToken'), '"old"', /the credentials have expired/],
    [refusal(403, 'RequestTimeTooSkewed'), '"old"', /the clock of this machine is wrong/],
    [refusal(501, 'NotImplemented'), undefined, /has no conditional writes, .* \(NotImplemented: no\)$/],
    [refusal(501, 'ChecksumNotImplemented'), '"old"', /AWS_REQUEST_CHECKSUM_CALCULATION/],
    [refusal(500, 'InternalError'), '"old"', /InternalError/],
    [refusal(503, 'SlowDown'), '"old"', /SlowDown/],
    [refusal(200, 'InternalError'), '"old"', /InternalError/],
    [page, '"old"', /has not confirmed a write/],
    [(response) => response.socket!.resetAndDestroy(), '"old"', /ECONNRESET/],
  ]
  for (const [answer, tag, expected] of cases) {
    s3.answer = answer
    if (typeof expected === 'boolean') t.equal(await s3.swap(tag), expected)
    else await rejects(t, s3.swap(tag), { message: expected })
    const conditions = s3.requests.splice(0).map(({ headers }) => [headers['if-match'], headers['if-none-match']])
    t.strictSame(conditions, [tag === undefined ? [undefined, '*'] : [tag, undefined]])
  }
  await rejects(t, s3.swap(''), { message: /needs an ETag/ })
})

t.test('the ETag loses its quotes only if the right condition was refused, as by Ceph', async (t) => {
  for (const accepted of ['tag', '"tag"']) {
    const s3 = await mock(t)
    s3.answer = (response, request) => {
      const isRefused = request.method === 'PUT' && request.headers['if-match'] !== accepted
      return (isRefused ? refusal(412, 'PreconditionFailed') : object(''))(response, request)
    }
    const results = []
    for (const tag of ['"old"', '"tag"', '"tag"', '"old"']) results.push(await s3.swap(tag))
    t.same(results, [false, true, true, false])
    t.same(
      s3.requests.map(({ headers, method }) => headers['if-match'] ?? method),
      ['"old"', 'GET', '"tag"', ...(accepted === 'tag' ? ['GET', 'tag', 'tag', 'old'] : ['"tag"', '"old"'])],
    )
  }
})

t.test("R2's refusal of a second write within a second is told from other errors", async (t) => {
  const s3 = await mock(t)
  for (const status of [429, 503]) {
    s3.answer = refusal(status, 'ServiceUnavailable')
    t.equal(await s3.swap(undefined).catch((error: unknown) => error instanceof RateLimited), status === 429)
  }
})

t.test('a directory bucket is asked for a session again after a failure', async (t) => {
  const s3 = await mock(t, 'bucket--use1-az4--x-s3')
  s3.answer = refusal(503, 'SlowDown')
  await rejects(t, s3.read(), { message: /SlowDown/ })
  const keys = '<SessionToken>t</SessionToken><SecretAccessKey>s</SecretAccessKey><AccessKeyId>a</AccessKeyId>'
  const session = `<Result><Credentials>${keys}<Expiration>2999-01-01T00:00:00Z</Expiration></Credentials></Result>`
  const isForSession = ({ url = '' }: IncomingMessage): boolean => url.includes('?session')
  s3.answer = (response, request) => object(isForSession(request) ? session : 'record')(response, request)
  t.same([(await s3.read())?.tag, (await s3.read())?.tag], ['"tag"', '"tag"'])
  t.same(s3.requests.map(isForSession), [true, true, false, false])
})

t.test("the writers of a race find open connections, and only the winner's stays", async (t) => {
  const s3 = await mock(t)
  const waiting: ServerResponse[] = []
  s3.answer = (response, request) => waiting.push(response) === 8 && waiting.forEach((one) => object()(one, request))
  await Promise.all(Array.from({ length: 8 }, () => s3.read()))
  s3.answer = (response, request) => {
    s3.answer = refusal(412, 'PreconditionFailed')
    object('')(response, request)
  }
  await Promise.all(Array.from({ length: 8 }, () => s3.swap(undefined)))
  t.equal(s3.sockets.length, 8)
  await waitFor('one connection', () => s3.sockets.filter(({ destroyed }) => !destroyed).length === 1)
})

t.test('a read returns only a whole, small object', async (t) => {
  const s3 = await mock(t)
  s3.answer = object('x'.repeat(4096))
  t.equal((await s3.read())?.bytes.length, 4096)
  const cut: Answer = (response) =>
    response.writeHead(200, { etag: '"tag"', 'content-length': 9 }).write('half', () => response.destroy())
  const cases: [Answer, RegExp][] = [
    [object('x'.repeat(4097)), /more than 4096 bytes/],
    [endless(200), /more than 4096 bytes/],
    [endless(502), /status 502/],
    [cut, /ECONNRESET/],
    [(response) => response.end('<html>Please log in</html>'), /has no ETag/],
    [(response) => response.writeHead(404).end('Not here'), /status 404/],
    [(response) => response.writeHead(404).end(), /status 404/],
    [refusal(403, 'AccessDenied'), /may not read objects, or list the bucket/],
  ]
  for (const [answer, message] of cases) {
    s3.answer = answer
    await rejects(t, s3.read(), { message })
  }
  t.equal(s3.requests.length, 1 + cases.length)
  await s3.store.close()
  await s3.allClosed()
})

t.test("an object's age comes from the store's two dates", async (t) => {
  const s3 = await mock(t)
  const [earlier, later] = ['Mon, 01 Jan 2001 00:00:00 GMT', 'Mon, 01 Jan 2001 00:01:30 GMT']
  const cases = [
    [{ date: later, 'last-modified': earlier }, 90_000],
    [{ date: earlier, 'last-modified': later }, 0],
    [{ date: later }, 0],
    [{ 'last-modified': earlier }, 0],
  ] as const
  for (const [dates, ageMs] of cases) {
    s3.answer = (response) => {
      response.sendDate = false
      response.writeHead(200, { etag: '"tag"', ...dates }).end('record')
    }
    t.equal((await s3.read())?.ageMs, ageMs)
  }
})

t.test('one connection is kept, until a call on it is given up', async (t) => {
  const s3 = await mock(t)
  await s3.read()
  s3.answer = object('')
  await s3.swap('"old"')
  const halfway: Answer = (response) => response.writeHead(200, { etag: '"tag"' }).write('half')
  for (const [i, answer] of [hang, halfway].entries()) {
    const late = new AbortController()
    s3.answer = (response, request) => {
      answer(response, request)
      setImmediate(() => setImmediate(() => late.abort(new Error('too late'))))
    }
    await rejects(t, s3.read(late.signal), { message: 's3://bucket/p/w: no response: too late' })
    t.equal(s3.sockets.length, i + 1)
    await s3.allClosed()
    s3.answer = object()
    t.equal((await s3.read())?.tag, '"tag"')
  }
})

t.test('no call follows a refused write on its connection, which MinIO closes unannounced', async (t) => {
  const s3 = await mock(t)
  const used = new Set<Socket>()
  s3.answer = (response, request) => {
    if (used.has(request.socket)) return request.socket.resetAndDestroy()
    used.add(request.socket)
    return refusal(412, 'PreconditionFailed')(response, request)
  }
  t.same([await s3.swap(undefined), await s3.swap(undefined)], [false, false])
})

t.test('closing ends a call, and refuses further ones', async (t) => {
  const s3 = await mock(t)
  s3.answer = () => s3.store.close()
  await rejects(t, s3.swap(undefined), { message: /the member stops/ })
  await rejects(t, s3.read(), { message: /the member stops/ })
  await s3.allClosed()
  t.equal(s3.requests.length, 1)
})

t.test('a write that is given up while it waits for credentials is never sent', async (t) => {
  const s3 = await mock(t)
  delete process.env.AWS_ACCESS_KEY_ID
  process.env.AWS_CONTAINER_CREDENTIALS_FULL_URI = `${s3.url}/credentials`
  const asked = new Promise<ServerResponse>((resolve) => (s3.answer = resolve))
  const late = new AbortController()
  const swapped = s3.swap(undefined, late.signal)
  const response = await asked
  late.abort(new Error('too late'))
  await rejects(t, swapped, { message: 's3://bucket/p/w: no credentials: too late' })
  s3.answer = object()
  response.end(
    JSON.stringify({ AccessKeyId: 'a', SecretAccessKey: 'b', Token: 'c', Expiration: '2999-01-01T00:00:00Z' }),
  )
  await s3.read()
  t.notOk(s3.requests.some(({ method }) => method === 'PUT'))
})

t.test('calls name missing credentials and CAs, and use them once they exist', async (t) => {
  const s3 = await mock(t)
  delete process.env.AWS_ACCESS_KEY_ID
  process.env.AWS_CA_BUNDLE = join(s3.directory, 'ca.pem')
  await rejects(t, s3.read(), { message: /^s3:\/\/bucket\/p\/w: ENOENT.*ca\.pem/ })
  writeFileSync(process.env.AWS_CA_BUNDLE, '')
  await rejects(t, s3.read(), { message: /no credentials: set AWS_ACCESS_KEY_ID/ })
  writeFileSync(join(s3.directory, 'credentials'), '[default]\naws_access_key_id=filed\naws_secret_access_key=b\n')
  await s3.read()
  t.match(s3.requests[0]!.headers.authorization, /Credential=filed\//)
})

t.test('an endpoint with a wrong scheme, or none, is named as the cause', async (t) => {
  for (const scheme of ['', 'https://']) {
    const s3 = await mock(t)
    process.env.AWS_ENDPOINT_URL_S3 = `${scheme}127.0.0.1:${s3.port}`
    await rejects(t, s3.read(), { message: /^[^\n]*; the endpoint in AWS_ENDPOINT_URL_S3 must begin with http:/ })
  }
})

t.test('a proxy that does not speak TLS is not mistaken for the store', async (t) => {
  const s3 = await mock(t)
  const proxy = `https://127.0.0.1:${s3.port}`
  Object.assign(process.env, { AWS_ENDPOINT_URL_S3: 'https://s3.test', HTTPS_PROXY: proxy, NO_PROXY: 'none.test' })
  await rejects(t, s3.read(), { message: /the proxy .* opens no way/ })
})

t.test("the region in the store's refusal holds for further requests", async (t) => {
  const s3 = await mock(t)
  s3.answer = refusal(400, 'AuthorizationHeaderMalformed', '<Region>eu-west-1</Region>')
  await rejects(t, s3.read(), { message: /the bucket is in eu-west-1/ })
  s3.answer = object()
  await s3.read()
  t.same(
    s3.requests.map(({ headers }) => /([\w-]+)\/s3\/aws4_request/.exec(headers.authorization!)?.[1]),
    ['us-east-1', 'eu-west-1'],
  )
})

t.test("the members' resolver looks up the store, and a call does not outwait it", async (t) => {
  const s3 = await mock(t)
  process.env.AWS_ENDPOINT_URL_S3 = `http://localhost:${s3.port}`
  const late = new AbortController()
  let answer!: (addresses: string[]) => void
  t.capture(systemResolver, 'addresses', () => {
    late.abort(new Error('too late'))
    return new Promise((resolve) => (answer = resolve))
  })
  await rejects(t, s3.swap(undefined, late.signal), { message: /no response: too late/ })
  answer(['127.0.0.1'])
  t.capture(systemResolver, 'addresses', async () => ['127.0.0.1'])
  await s3.read()
  t.same(
    s3.requests.map(({ method }) => method),
    ['GET'],
  )
})

t.test('closing ends the connection to a proxy that does not answer', async (t) => {
  const s3 = await mock(t)
  // 127.0.0.1 would not go through a proxy. The proxy is the mock, and opens no tunnel.
  Object.assign(process.env, { AWS_ENDPOINT_URL_S3: 'https://s3.test', HTTPS_PROXY: s3.url, NO_PROXY: 'none.test' })
  const read = s3.read()
  const [, socket] = (await once(s3.server, 'connect')) as [unknown, Socket]
  socket.resume().on('end', () => socket.end())
  await s3.store.close()
  await rejects(t, read, { message: /the member stops/ })
  await s3.allClosed()
})
