import t from 'tap'
import { shownArguments, withoutSecrets } from './secrets.ts'
import { parseUrl } from './url.ts'
import { seededRandom } from '#support/base.ts'

t.test('hides the credentials of URLs, and nothing else', async (t) => {
  for (const [text, shown = text] of [
    ['a=http://a:1,b=http://u:p@b:1,c=http://c:1', 'a=http://a:1,b=http://<redacted>@b:1,c=http://c:1'],
    ['s3://key:se/c@ret@bucket/a', 's3://<redacted>@bucket/a'],
    ['https://token@a', 'https://<redacted>@a'],
    ['https://a/b?x=1&X-Amz-Signature=abc&y=2', 'https://a/b?x=1&X-Amz-Signature=<redacted>&y=2'],
    ["unknown shorthand flag: 'p' in -password=abc", "unknown shorthand flag: 'p' in -password=<redacted>"],
    ['unix:///run/etcd@1.sock unix://@abstract s3://bucket/a@b http://a:1 me@b --auth-token=jwt,pub-key=a'],
    ['HTTP_PROXY=http://user:password@host:port'],
  ] as [string, string?][])
    t.equal(withoutSecrets(text), shown)
})

t.test('no password survives in a URL or its error, and JSON stays valid', async (t) => {
  const random = seededRandom(1)
  const noise = (parts: readonly string[]): string => Array.from({ length: 4 }, () => random.pick(parts)).join('')
  const marks = [...'/@:#?%,&=\\"a']
  for (let i = 0; i < 2000; i++) {
    const password = `XX${noise(marks)}XX`.replace('://', '')
    const url = `http://u:${password}@a:1`
    const parsed = parseUrl(url)
    const around = noise([...marks, ' ', '\n', 'http://', '?sig=', '-password='])
    const shown = withoutSecrets(JSON.stringify([around, url, parsed.ok || parsed.error, around]))
    if ((JSON.parse(shown) as unknown[]).length !== 4 || shown.includes('XX')) t.fail(`${url}: ${shown}`)
  }
  t.pass()
})

t.test('hides the values of secret flags in every spelling', async (t) => {
  for (const [words, shown = words] of [
    ['--discovery-password=a --name b', '--discovery-password=# --name b'],
    ['-discovery-password -a b --name b', '-discovery-password # # --name b'],
    ['--discovery-password= a', '--discovery-password=# #'],
    ['--discovery-user u:a --discovery-pasword=a', '--discovery-user # --discovery-pasword=#'],
    ['--discovery-endpoints http://u:a@b:1', '--discovery-endpoints http://#@b:1'],
    ['--quorate-root-password-file a --quorate-root-password-file=a --name=pass --key-file k'],
  ] as [string, string?][])
    t.equal(shownArguments(words.split(' ')).join(' '), shown.replaceAll('#', '<redacted>'))
})
