// Checks that a client's certificate belongs to the address of its connection, as etcd does on its peer port.

import { lookup, reverse } from 'node:dns/promises'
import { readFile } from 'node:fs/promises'
import type { PeerCertificate } from 'node:tls'
import { errorText, ipBytes, sameIp } from '../../base/index.js'

export interface NameLookup {
  /**
   * Returns the names of an address.
   * @throws Error with Go's text
   */
  reverse(address: string): Promise<readonly string[]>
  /**
   * Returns the addresses of a name.
   * @throws Error with Go's text
   */
  addresses(name: string): Promise<readonly string[]>
}

export interface AlternativeNames {
  readonly ips: readonly string[]
  readonly dns: readonly string[]
}

/** Returns the host names and addresses in a certificate. */
export function alternativeNames({ subjectaltname = '' }: Pick<PeerCertificate, 'subjectaltname'>): AlternativeNames {
  // Names that contain a comma or a quote are quoted as JSON.
  const items = [...subjectaltname.matchAll(/(?:^|, )(DNS|IP Address):("(?:[^"\\]|\\.)*"|[^,]*)/g)]
  const named = (kind: string): string[] =>
    items.filter(([, type]) => type === kind).map(([, , name = '']) => (name.startsWith('"') ? unquoted(name) : name))
  return { ips: named('IP Address').map(shortIp), dns: named('DNS') }
}

/**
 * Returns why a connection from `address` may not use this certificate; undefined admits it. A certificate without
 * names is valid from any address; otherwise it must contain `address` itself, or a name that belongs to it by reverse
 * or forward lookup.
 */
export async function addressRefusal(
  certificate: Pick<PeerCertificate, 'subjectaltname'>,
  address: string,
  names: NameLookup,
): Promise<string | undefined> {
  const { ips, dns } = alternativeNames(certificate)
  if (ips.length === 0 && dns.length === 0) return undefined
  if (ips.some((ip) => sameIp(ip, address))) return undefined
  if (dns.length === 0) return `x509: certificate is valid for ${ips.join(', ')}, not ${address}`
  const failure = await leadsTo(address, dns, names)
  if (failure === undefined) return undefined
  const list = dns.map((name) => JSON.stringify(name)).join(' ')
  return `tls: ${JSON.stringify(address)} does not match any of DNSNames [${list}]${failure}`
}

/** Returns undefined when a name does; otherwise the last lookup error in brackets, or an empty text. */
async function leadsTo(address: string, dns: readonly string[], names: NameLookup): Promise<string | undefined> {
  const suffixes = dns.filter((name) => name.startsWith('*.')).map((name) => name.slice(1))
  const plain = dns.filter((name) => !name.startsWith('*.'))
  let failure = ''
  const attempt = async (find: Promise<readonly string[]>): Promise<readonly string[]> => {
    try {
      return await find
    } catch (error) {
      failure = ` (${errorText(error)})`
      return []
    }
  }
  for (const found of await attempt(names.reverse(address))) {
    const name = found.replace(/\.$/, '')
    if (plain.includes(name) || suffixes.some((suffix) => name.endsWith(suffix))) return undefined
  }
  for (const name of plain) {
    if ((await attempt(names.addresses(name))).some((found) => sameIp(found, address))) return undefined
  }
  return failure
}

/** Maximum of forward lookups that run or wait; more fail at once. */
const LOOKUPS_MAX = 16

/**
 * Looks names up with the system's resolver. One forward lookup runs at a time: it occupies one of the few threads that
 * also write files.
 */
export function systemNames(hostsFile = '/etc/hosts'): NameLookup {
  let last: Promise<unknown> = Promise.resolve()
  let running = 0
  return {
    reverse: async (address) => {
      try {
        // `reverse` reads that file too, but returns only the aliases of a line, without its first name.
        const listed = namesIn(await readFile(hostsFile, 'latin1').catch(() => ''), address)
        return listed.length > 0 ? listed : await reverse(address)
      } catch (error) {
        throw lookupError(address, error)
      }
    },
    addresses: (name) => {
      if (running === LOOKUPS_MAX) return Promise.reject(new Error(`lookup ${name}: too many lookups`))
      running++
      const found = last.then(async () => {
        try {
          return (await lookup(name, { all: true })).map(({ address }) => address)
        } catch (error) {
          throw lookupError(name, error)
        } finally {
          running--
        }
      })
      last = found.catch(() => undefined)
      return found
    },
  }
}

/** Returns every name that the text of a hosts file gives to `address`. */
const namesIn = (hosts: string, address: string): string[] =>
  hosts.split('\n').flatMap((line) => {
    const [ip = '', ...names] = line.replace(/#.*/, '').trim().split(/\s+/)
    return sameIp(ip, address) ? names : []
  })

const lookupError = (name: string, error: unknown): Error => {
  const { code = '', message } = error as NodeJS.ErrnoException
  return new Error(`lookup ${name}: ${code === 'ENOTFOUND' ? 'no such host' : message}`, { cause: error })
}

const unquoted = (text: string): string => {
  const name: unknown = JSON.parse(text)
  return typeof name === 'string' ? name : ''
}

/** Node.js prints all eight groups; Go the short form. */
const shortIp = (ip: string): string => {
  if (ipBytes(ip)?.length !== 16) return ip
  return new URL(`http://[${ip}]/`).hostname.slice(1, -1)
}
