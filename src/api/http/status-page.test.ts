import t from 'tap'
import { contentSecurityPolicy } from './status-page.ts'

t.test('the page may connect to members, and no URL can end the directive', async (t) => {
  const connections = (...urls: string[]): string | undefined =>
    /connect-src ([^;]*);/.exec(contentSecurityPolicy(urls))?.[1]
  t.equal(connections(), "'self'")
  t.equal(
    connections('https://a.example:2379', 'http://10.0.0.1:2379/'),
    "'self' https://a.example:2379 http://10.0.0.1:2379",
  )
  t.equal(connections('http://a:1', 'http://a:1'), "'self' http://a:1", 'once each')
  t.equal(connections('http://[::1]:2379'), "'self' http://*:2379", 'policies know no addresses of IPv6')
  for (const url of [
    'unix://a:1',
    'http://a;script-src *',
    'http://a *',
    'http://a,b',
    "http://'unsafe-eval'",
    'http://*',
    'x',
    '',
  ])
    t.equal(connections(url), "'self'", url)
})
