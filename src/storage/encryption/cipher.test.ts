import { hkdfSync, webcrypto } from 'node:crypto'
import t from 'tap'
import { throws } from '#support/match.ts'
import { Cipher } from './cipher.ts'
import { testKey } from '#support/storage/encryption.ts'

const [A, B] = [testKey('a'), testKey('b')]
const PLAIN = Buffer.from('a secret value')
const HERE = Buffer.from('here')
/** With an id of one letter. */
const HEAD_BYTES = 34

t.test('WebCrypto opens a message by the documented format', async (t) => {
  const cipher = new Cipher([A])
  cipher.seal(PLAIN, HERE)
  const sealed = Buffer.from(cipher.seal(PLAIN, HERE))
  const subkey = hkdfSync('sha256', A.secret, sealed.subarray(0, HEAD_BYTES), 'quorate subkey', 32)
  const key = await webcrypto.subtle.importKey('raw', subkey, 'AES-GCM', false, ['decrypt'])
  const how = { name: 'AES-GCM', iv: Buffer.concat([Buffer.of(1)], 12), additionalData: HERE }
  t.same(Buffer.from(await webcrypto.subtle.decrypt(how, key, sealed.subarray(HEAD_BYTES + 4))), PLAIN)
})

t.test('no nonce repeats under a subkey, across restarts and between reads', async (t) => {
  const [nonces, heads] = [new Set<string>(), new Set<string>()]
  for (const cipher of [new Cipher([A], 680), new Cipher([A], 680)]) {
    const first = new Cipher([A]).seal(PLAIN, HERE)
    for (let i = 0; i < 50; i++) {
      const sealed = Buffer.from(cipher.seal(PLAIN, HERE))
      if (![sealed, first].every((one) => PLAIN.equals(cipher.open(one, HERE, 'f')!))) t.fail(`message ${i}`)
      heads.add(sealed.toString('hex', 0, HEAD_BYTES))
      nonces.add(sealed.toString('hex', 0, HEAD_BYTES + 4))
    }
  }
  t.same([nonces.size, heads.size], [100, 10])
})

t.test('every flipped bit, every cut and another context are corruption, never an unknown key', async (t) => {
  const cipher = new Cipher([A])
  const sealed = cipher.seal(PLAIN, HERE)
  const flipped = Array.from({ length: sealed.length * 8 }, (_, bit) =>
    sealed.map((byte, i) => (i === bit >> 3 ? byte ^ (1 << (bit & 7)) : byte)),
  )
  const cut = Array.from(sealed, (_, i) => sealed.subarray(0, i))
  t.notOk([...flipped, ...cut].some((bytes) => cipher.open(bytes, HERE, 'f') !== undefined))
  t.equal(cipher.open(sealed, Buffer.from('there'), 'f'), undefined)
})

t.test('a key is found under any id, and a missing one is named', async (t) => {
  const sealed = new Cipher([A, B]).seal(PLAIN, HERE)
  t.same(new Cipher([B, testKey('renamed', 'a')]).open(sealed, HERE, 'f'), PLAIN)
  for (const [keys, message] of [
    [[], /^f is encrypted with the key "a", and no key file/],
    [[B], /"a", which is not in the key file/],
    [[testKey('a', 'other')], /another key under this id/],
  ] as const) {
    throws(t, () => new Cipher(keys).open(sealed, HERE, 'f'), { name: 'KeyRefused', message })
  }
})
