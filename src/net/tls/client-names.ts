// Checks that a client's certificate belongs to the address of its connection, as etcd does on its peer port.

import { reverse } from 'node:dns/promises'
import type { PeerCertificate } from 'node:tls'
import { errorCode, errorText, ipBytes, sameIp } from '../../base/index.ts'
import { systemResolver } from '../../host/index.ts'
import { memberAddresses } from '../name-lookup.ts'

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

/**
 * Returns undefined if one of the `dns` names belongs to `address`. Otherwise returns a suffix for the error message:
 * the last lookup error in parentheses, or nothing.
 */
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

/** Looks names up with the machine's resolver. */
export const systemNameLookup: NameLookup = {
  reverse: async (address) => {
    // Read /etc/hosts ourselves: Node's `reverse` returns only the aliases of a line there, not its first name.
    const listed = systemResolver.listedNames(address)
    return listed.length > 0 ? listed : reverse(address).catch((error) => Promise.reject(lookupError(address, error)))
  },
  addresses: async (name) => (await memberAddresses(name, false)).map(({ address }) => address),
}

const lookupError = (name: string, error: unknown): Error => {
  const [code = '', message] = [errorCode(error), errorText(error)]
  return new Error(`lookup ${name}: ${code === 'ENOTFOUND' ? 'no such host' : message}`, { cause: error })
}

const unquoted = (text: string): string => {
  const name: unknown = JSON.parse(text)
  return typeof name === 'string' ? name : ''
}

/** Shortens an IPv6 address as Go prints it. Node.js gives all eight groups. */
const shortIp = (ip: string): string => {
  if (ipBytes(ip)?.length !== 16) return ip
  return new URL(`http://[${ip}]/`).hostname.slice(1, -1)
}
