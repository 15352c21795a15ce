// A bucket in a corporate network: TLS with a private CA, a non-default region, and access only through a proxy.

import { writeFileSync } from 'node:fs'
import { request } from 'node:http'
import { createServer, get } from 'node:https'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import t from 'tap'
import { S3Bucket, connectS3 } from '#src/backup/archive/s3/index.ts'
import { seededRandom } from '#support/base.ts'
import { matches, rejects } from '#support/match.ts'
import { s3HttpAgents } from '#src/s3/agents.ts'
import { memorySource } from '#src/storage/index.ts'
import { CertificateLab, missingOpenssl } from '#support/net/tls/certificates.ts'
import { GrpcClient } from '../../support/grpc-client.ts'
import { BUCKET, missingObjectStorage, ObjectStorage } from '../../support/object-storage.ts'
import { HttpProxy } from '../../support/proxy.ts'
import { waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'
import { Archivers, PROGRAM } from './archivers.ts'

const REGION = 'own-region-1'
const VALUE_BYTES = 500_000
const KEYS = 8

interface Refusal {
  readonly code: string
  readonly detail?: string
  readonly headers?: Readonly<Record<string, string>>
}
/**
 * Responses to signatures for the wrong region: one kind of region names the right one in the text, the other in a
 * header of `HEAD`.
 */
const REFUSALS: Readonly<Record<'text' | 'head', Readonly<Record<string, Refusal>>>> = {
  text: { GET: { code: 'AuthorizationHeaderMalformed', detail: `<Region>${REGION}</Region>` } },
  head: {
    GET: { code: 'IllegalLocationConstraintException' },
    HEAD: { code: '', headers: { 'x-amz-bucket-region': REGION } },
  },
}

t.test('a store is trusted by its issuing CA alone, with and without a proxy', { skip: missingOpenssl }, async (t) => {
  const workbench = new Workbench(t)
  const lab = workbench.own(new CertificateLab())
  lab.createCa('root')
  for (const name of ['issuer', 'sibling']) lab.certificate('root', name, { isCa: true })
  lab.certificate('issuer', 'server', { names: 'IP:127.0.0.1,DNS:s3.test' })
  const pair = { key: lab.read('server.key'), cert: lab.read('server.crt') }
  const store = workbench.own(createServer(pair, (_request, response) => response.end()))
  await new Promise<void>((resolve) => store.listen(0, '127.0.0.1', resolve))
  const { port } = store.address() as AddressInfo
  const proxy = await HttpProxy.start(workbench)
  const before = process.env
  t.teardown(() => void (process.env = before))
  const ask = (host: string, ca: string): Promise<unknown> => {
    process.env = host === '127.0.0.1' ? {} : { HTTPS_PROXY: proxy.url() }
    const agent = s3HttpAgents(lab.read(`${ca}.crt`)).httpsAgent
    return new Promise((resolve) => {
      get({ host, port, agent }, ({ statusCode }) => resolve(statusCode)).on('error', ({ message }) => resolve(message))
    }).finally(() => agent.destroy())
  }
  for (const host of ['127.0.0.1', 's3.test']) {
    t.equal(await ask(host, 'issuer'), 200, host)
    t.match(await ask(host, 'sibling'), /signed by unknown authority/)
  }
  t.match(await ask('sts.test', 'issuer'), /valid for s3\.test, not sts\.test/)
})

t.test('a bucket behind a proxy', { skip: missingObjectStorage() || missingOpenssl }, async (t) => {
  const workbench = new Workbench(t)
  const lab = workbench.own(new CertificateLab())
  lab.createCa('ca')
  lab.certificate('ca', 'server', { names: 'DNS:s3.test,DNS:sts.test' })
  const storage = await ObjectStorage.start(workbench)
  const proxy = await HttpProxy.start(workbench)
  proxy.user = 'some:p@ss'
  let refusals = REFUSALS.text
  /** Requests that were signed for another region. */
  let refused = 0
  const door = createServer({ key: lab.read('server.key'), cert: lab.read('server.crt') }, (incoming, response) => {
    const { method = '', url, headers } = incoming
    const region = /\/([\w-]+)\/s3\/aws4_request/.exec(headers.authorization ?? '')?.[1]
    if (region !== undefined && region !== REGION) {
      refused++
      const { code = 'BadRequest', detail = '', headers = {} } = refusals[method] ?? {}
      const text = `<Error><Code>${code}</Code><Message>no</Message>${detail}</Error>`
      incoming.resume()
      return void response.writeHead(400, headers).end(method === 'HEAD' ? '' : text)
    }
    // Uses a new connection: the storage may close idle ones at any time.
    const onward = request(storage.url + url, { method, headers, agent: false }, (answer) => {
      response.writeHead(answer.statusCode!, answer.headers)
      answer.pipe(response)
    })
    onward.on('error', () => response.destroy())
    incoming.pipe(onward)
  })
  workbench.own(door)
  await new Promise<void>((resolve) => door.listen(0, '127.0.0.1', resolve))
  const { port } = door.address() as AddressInfo

  const directory = workbench.directory()
  const { AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, ...others } = storage.environment(directory)
  const environment: Record<string, string> = {
    ...Object.fromEntries(Object.entries(others).filter(([name]) => !/_proxy$/i.test(name))),
    AWS_ENDPOINT_URL_S3: `https://s3.test:${port}`,
    AWS_ENDPOINT_URL_STS: `https://sts.test:${port}`,
    AWS_CA_BUNDLE: lab.path('ca.crt'),
    HTTPS_PROXY: proxy.url('some:p%40ss'),
  }
  const keys = { AWS_ACCESS_KEY_ID: AWS_ACCESS_KEY_ID!, AWS_SECRET_ACCESS_KEY: AWS_SECRET_ACCESS_KEY! }
  const quorate = async (args: readonly string[], env: Record<string, string>) => {
    const child = workbench.spawn(process.execPath, [PROGRAM, ...args], { env })
    const { code } = await child.exited
    return { code, stdout: child.stdout, stderr: child.stderr }
  }
  /** Opens the store with a client in this process. */
  const open = async (prefix: string, settings: Record<string, string> = {}): Promise<S3Bucket> => {
    const plain = Object.entries(process.env).filter(([name]) => !/^AWS_|_proxy$/i.test(name))
    process.env = { ...Object.fromEntries(plain), ...environment, ...keys, ...settings }
    const agents = s3HttpAgents(lab.read('ca.crt'))
    const client = await connectS3({ wallMs: () => Date.now(), bucket: BUCKET, region: undefined, agents })
    return workbench.own(new S3Bucket({ client, bucket: BUCKET, prefix, partBytes: 5 * 1024 * 1024 }))
  }

  t.test('a large archive is uploaded, and restores to equal data', async (t) => {
    const server = await workbench.start('quorate')
    const client = workbench.own(new GrpcClient(server.endpoint))
    const random = seededRandom()
    const value = (): Buffer => Buffer.from(Uint32Array.from({ length: VALUE_BYTES / 4 }, () => random.uint32()).buffer)
    for (let i = 0; i < KEYS; i++) await client.call('KV/Put', { key: Buffer.from(`k${i}`), value: value() })
    // The credentials are fetched over the same route.
    writeFileSync(join(directory, 'token'), 'a token of the cluster')
    const role = {
      AWS_WEB_IDENTITY_TOKEN_FILE: join(directory, 'token'),
      AWS_ROLE_ARN: 'arn:aws:iam::123456789012:role/backup',
    }
    const env = { ...environment, ...role }
    const place = `s3://${BUCKET}/large`
    const archivers = new Archivers(workbench, server.endpoint, random, ['--full-every=1h'], { place, env })
    await archivers.following(archivers.start())
    await waitFor('a full snapshot', () => archivers.log.includes('saved a full snapshot'), {
      detail: () => archivers.log,
    })
    t.equal(refused, 1, 'the region is asked for once')
    await archivers.stop()
    const dataDir = join(workbench.directory(), 'restored')
    const restored = await quorate(['backup', 'restore', '--from', place, '--data-dir', dataDir], env)
    matches(t, restored, { code: 0, stdout: new RegExp(`^Restored revision ${KEYS + 1}, `) }, restored.stderr)
    const again = workbench.own(new GrpcClient((await workbench.start('quorate', { dataDir })).endpoint))
    const everything = { key: Buffer.from([0]), range_end: Buffer.from([0]) }
    const [before, after] = await Promise.all(
      [client, again].map((some) => some.call<{ kvs: object[] }>('KV/Range', everything)),
    )
    t.equal(before!.kvs.length, KEYS)
    t.ok(isDeepStrictEqual(after!.kvs, before!.kvs), 'without a comparison that takes minutes to print')
    t.same([...new Set(proxy.requests)].sort(), [`CONNECT s3.test:${port}`, `CONNECT sts.test:${port}`])
  })

  t.test('each kind of region is found', async (t) => {
    for (const kind of ['text', 'head'] as const) {
      refusals = REFUSALS[kind]
      refused = 0
      const bucket = await open(kind)
      await bucket.put('a', Buffer.from('a'))
      t.equal(await bucket.has('a'), true)
      t.equal(await bucket.has('b'), false)
      t.equal(refused, Object.keys(refusals).length, kind)
    }
  })

  t.test('errors name a remedy when a proxy refuses or a store has no checksums', async (t) => {
    const list = ['backup', 'list', '--from', `s3://${BUCKET}/x`]
    const { stderr } = await quorate(list, { ...environment, ...keys, HTTPS_PROXY: proxy.url(), AWS_MAX_ATTEMPTS: '1' })
    const address = proxy.url().slice('http://'.length)
    t.equal(
      stderr,
      `Error: s3://${BUCKET}/x: the proxy ${address} opens no way to s3.test:${port}: 407 Proxy Authentication Required\n`,
    )

    storage.fault = (line) => (/x-amz-[\w-]*checksum/.test(line) ? { status: 501, code: 'NotImplemented' } : undefined)
    const content = memorySource('x', Buffer.alloc(6 * 1024 * 1024))
    const refusing = await open('x', { AWS_MAX_ATTEMPTS: '1' })
    const advice = /NotImplemented: .*; .* set AWS_REQUEST_CHECKSUM_CALCULATION=when_required$/
    await rejects(t, refusing.put('a', Buffer.from('a')), { message: advice })
    await rejects(t, refusing.upload('a', content), { message: advice })
    const settings = {
      AWS_REQUEST_CHECKSUM_CALCULATION: 'when_required',
      AWS_RESPONSE_CHECKSUM_VALIDATION: 'when_required',
    }
    const bucket = await open('x', settings)
    await bucket.upload('a', content)
    t.same(await bucket.list(), [{ name: 'a', sizeBytes: content.sizeBytes }])
    storage.fault = () => undefined
  })

  t.test('a store without TLS is reached through HTTP_PROXY', async (t) => {
    proxy.requests.length = 0
    const url = storage.url.replace('127.0.0.1', 's3.test')
    const bucket = await open('plain', { AWS_ENDPOINT_URL_S3: url, HTTP_PROXY: environment.HTTPS_PROXY! })
    await bucket.put('a', Buffer.alloc(3_000_000))
    t.same(await bucket.list(), [{ name: 'a', sizeBytes: 3_000_000 }])
    t.ok(proxy.requests.length >= 2)
    t.same(
      proxy.requests.filter((line) => !line.includes(` ${url}/${BUCKET}`)),
      [],
    )
  })
})
