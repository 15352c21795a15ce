// Responses of a bucket that have no error status, and yet are no success. The store is a function behind the real
// client; no request reaches a network.
import { Readable } from 'node:stream'
import { S3Client } from '@aws-sdk/client-s3'
import t from 'tap'
import { S3Bucket } from '#src/backup/archive/s3/index.ts'
import { memorySource } from '#src/storage/index.ts'
import { rejects } from '#support/match.ts'

interface Request {
  readonly method: string
  readonly path: string
  readonly query: Readonly<Record<string, string | undefined>>
  readonly headers: Readonly<Record<string, string | undefined>>
}

interface Response {
  readonly status?: number
  readonly headers?: Readonly<Record<string, string>>
  readonly body?: string
}

const PART_BYTES = 5 * 1024 * 1024
const PAGE = '<html><body>Please log in</body></html>'
/** Bodies that come with the status 200. */
const NO_SUCCESSES = ['', PAGE, '<Error><Code>InternalError</Code></Error>\n']
const [MORE, LAST] = [true, false].map((more) => `<IsTruncated>${more}</IsTruncated>`) as [string, string]

function bucketOf(respond: (request: Request) => Response): S3Bucket {
  let requests = 0
  const handle = async (request: Request) => {
    if (++requests > 20) throw new Error('endless requests')
    const { status = 200, headers = {}, body = '' } = respond(request)
    return { response: { statusCode: status, headers, body: Readable.from([Buffer.from(body)]) } }
  }
  const client = new S3Client({
    endpoint: 'http://127.0.0.1',
    region: 'here',
    defaultsMode: 'legacy',
    credentials: { accessKeyId: 'key', secretAccessKey: 'secret' },
    requestChecksumCalculation: 'WHEN_SUPPORTED',
    forcePathStyle: true,
    maxAttempts: 1,
    requestHandler: { handle },
  })
  return new S3Bucket({ client, bucket: 'b', prefix: 'p', partBytes: PART_BYTES })
}

const tag = (name: string, content: string | number): string => `<${name}>${content}</${name}>`
const token = (text: string): string => tag('NextContinuationToken', text)
/** Each letter of `names` is an object of three bytes. */
const objects = (names: string): string =>
  [...names].map((name) => tag('Contents', tag('Key', `p/${name}`) + tag('Size', 3))).join('')

/** Serves pages by the token or marker that asks for them, and the first one for any other. */
const paged = (pages: Readonly<Record<string, string>>): S3Bucket =>
  bucketOf(({ query }) => {
    const from = query['continuation-token'] ?? query['marker'] ?? query['key-marker'] ?? ''
    return { body: tag('Result', pages[from] ?? pages['']!) }
  })

t.test('a listing goes on until the store shows its end', async (t) => {
  const directory = tag('CommonPrefixes', tag('Prefix', 'p/b/'))
  for (const [name, pages, expected = 'abc'] of [
    ['by the last key', { '': MORE + objects('a'), 'p/a': MORE + objects('b'), 'p/b': LAST + objects('c') }],
    ['with the marker again', { '': MORE + objects('ab'), 'p/b': LAST + objects('bc') }],
    ['past a prefix', { '': MORE + directory, 'p/b/': LAST + objects('c') }, 'b/c'],
    ['past an empty page', { '': MORE + token('1'), 1: LAST + objects('abc') }],
    ['by tokens in any order', { '': MORE + token('1') + objects('cb'), 1: LAST + objects('a') }, 'cba'],
    [
      'without IsTruncated',
      { '': token('1') + objects('a'), 1: objects('b'), 'p/b': objects('c'), 'p/c': tag('Name', 'b') },
    ],
  ] as const) {
    t.equal((await paged(pages).list()).map(({ name }) => name).join(''), expected, name)
  }
})

t.test('a listing that may be partial fails', async (t) => {
  for (const [name, pages, message] of [
    ['no key to go on from', { '': MORE }, /cuts its listing short/],
    ['keys out of order', { '': MORE + objects('ac') + objects('b') }, /cuts its listing short/],
    ['a later page out of order', { '': MORE + objects('ac'), 'p/c': LAST + objects('b') }, /cuts its listing short/],
    ['an ignored marker', { '': MORE + objects('ab') }, /repeats a page/],
    ['an ignored token', { '': MORE + token('1') + objects('a') }, /repeats a page/],
    ['tokens in a circle', { '': MORE + token('1'), 1: MORE + token('2'), 2: MORE + token('1') }, /repeats a page/],
    ['no size', { '': LAST + tag('Contents', tag('Key', 'p/a')) }, /not a valid listing/],
    ['another prefix', { '': LAST + objects('a').replace('p/', 'q/') }, /not a valid listing/],
  ] as const) {
    await rejects(t, paged(pages).list(), { message }, name)
  }
  const message = /not a valid listing|XML/
  const first = tag('Result', MORE + token('1') + objects('a'))
  for (const body of [...NO_SUCCESSES, `<Result>${LAST}${objects('b')}<Contents><Ke`]) {
    await rejects(t, bucketOf(() => ({ body })).list(), { message }, `as the first page: ${body}`)
    const bucket = bucketOf(({ query }) => ({ body: query['continuation-token'] === undefined ? first : body }))
    await rejects(t, bucket.list(), { message }, `as the second page: ${body}`)
  }
})

t.test('a listing of uploads goes on by the last one, or fails', async (t) => {
  const upload = (name: string): string => tag('Upload', tag('Key', `p/${name}`) + tag('UploadId', 1))
  t.same(await paged({ '': MORE + upload('a'), 'p/a': LAST + upload('b') }).listUploads(), ['a', 'b'])
  await rejects(t, paged({ '': MORE }).listUploads(), { message: /cuts its listing short/ })
  const ignoring = paged({ '': MORE + tag('NextKeyMarker', 'p/a') + upload('a') })
  await rejects(t, ignoring.listUploads(), { message: /repeats a page/ })
  for (const body of NO_SUCCESSES)
    await rejects(t, bucketOf(() => ({ body })).listUploads(), { message: /not a valid listing/ }, body)
  const first = { body: tag('Result', MORE + tag('NextKeyMarker', 'p/a') + upload('a')) }
  await t.rejects(bucketOf(({ query }) => ('key-marker' in query ? { status: 403 } : first)).listUploads())
  t.same(await bucketOf(() => ({ status: 501 })).listUploads(), [], 'a store need not tell its uploads')
})

t.test('a write counts only with its receipt', async (t) => {
  const content = memorySource('x', Buffer.alloc(PART_BYTES + 1))
  const stepOf = ({ method, query }: Request): string =>
    method === 'POST' ? ('uploads' in query ? 'create' : 'complete') : method === 'PUT' ? 'part' : 'abort'
  const receipts = { headers: { etag: '"e"' }, body: tag('Result', tag('UploadId', 1) + tag('ETag', 'e')) }
  await t.resolves(bucketOf(() => receipts).upload('a', content))
  for (const body of NO_SUCCESSES) {
    await rejects(t, bucketOf(() => ({ body })).put('a', Buffer.from('a')), { message: /has no ETag$/ }, body)
    for (const expected of ['create', 'create part abort', 'create part part complete abort']) {
      const steps: string[] = []
      const failing = expected.replace(' abort', '').split(' ').at(-1)
      const bucket = bucketOf((request) => {
        steps.push(stepOf(request))
        return steps.at(-1) === failing ? { body } : receipts
      })
      await rejects(
        t,
        bucket.upload('a', content),
        { message: /has no (ETag|UploadId)$|InternalError/ },
        `${failing}: ${body}`,
      )
      t.equal(steps.join(' '), expected)
    }
  }
})

t.test('an upload that ends with an empty ETag, as in Ceph, counts if the object has one', async (t) => {
  const upload = (head: Response) =>
    bucketOf(({ method }) =>
      method === 'HEAD'
        ? head
        : { headers: { etag: '"e"' }, body: tag('Result', tag('UploadId', 1) + tag('ETag', '')) },
    ).upload('a', memorySource('x', Buffer.alloc(PART_BYTES + 1)))
  await t.resolves(upload({ headers: { etag: '"e"' } }))
  await rejects(t, upload({}), { message: /has no ETag$/ })
  await t.rejects(upload({ status: 404 }))
})

t.test('the status 412 gets the advice on checksums', async (t) => {
  const bucket = bucketOf(() => ({ status: 412, body: tag('Error', tag('Code', 'PreconditionFailed')) }))
  const message = /PreconditionFailed.* set AWS_REQUEST_CHECKSUM_CALCULATION=when_required$/
  await rejects(t, bucket.put('a', Buffer.from('a')), { message })
  await rejects(t, bucket.upload('a', memorySource('x', Buffer.alloc(PART_BYTES + 1))), { message })
})

t.test('a deletion counts with the status 204, or if the object is gone', async (t) => {
  const remove = (deletion: Response, status: number) =>
    bucketOf(({ method }) => (method === 'DELETE' ? deletion : { status })).remove('a')
  await t.resolves(remove({ status: 204 }, 500))
  await t.resolves(remove({}, 404))
  for (const body of NO_SUCCESSES) await rejects(t, remove({ body }, 200), { message: /not confirmed the deletion/ })
})

t.test('a read returns the listed object, or fails', async (t) => {
  const range = (text: string, body: string) => ({ status: 206, headers: { 'content-range': `bytes ${text}` }, body })
  /** `later` responds to requests that do not begin at the first byte. */
  const read = async (first: Response, later = first): Promise<string> => {
    const bucket = bucketOf(({ headers: { range } }) =>
      range === undefined ? { body: tag('Result', LAST + objects('a')) } : range.startsWith('bytes=0-') ? first : later,
    )
    await bucket.list()
    let text = ''
    for await (const block of bucket.read('a')) text += Buffer.from(block).toString()
    return text
  }
  const start = range('0-1/3', 'xy')
  t.equal(await read(start, range('2-2/3', 'z')), 'xyz')
  t.equal(await read({ body: 'xyz' }), 'xyz', 'a store may ignore ranges')
  t.equal(await read(start, { body: 'xyz' }), 'xyz', 'also only some')
  t.equal(await read(range('0-3/4', 'xyz!')), 'xyz!', 'an object may grow')
  for (const body of NO_SUCCESSES) {
    await rejects(t, read({ body }), { message: /is not the object$/ }, body)
    await rejects(t, read(start, { body }), { message: /is not the object$/ }, body)
  }
  for (const wrong of [
    start,
    range('0-1/*', 'xy'),
    range('0-1/2', 'xy'),
    range('0-2/3', PAGE),
    { status: 206, body: 'xy' },
  ])
    await rejects(t, read(wrong), { message: /is not the requested part$/ }, JSON.stringify(wrong))
  await rejects(t, read({ status: 416 }), { message: /^s3:\/\/b\/p\/a: / }, 'the object is not empty')
})
