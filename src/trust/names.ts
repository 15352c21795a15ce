// Compares the names in a certificate with a host, and with the name constraints of a CA, as Go does.

import { ipBytes } from '../base/index.ts'
import type { Certificate, X509GeneralNames } from './certificate.ts'

const HOST = /^\w[\w-]*(\.\w[\w-]*)*$/
/** A domain without empty labels, spaces or a final dot. */
const DOMAIN = /^[!-\-/-~]+(\.[!-\-/-~]+)*$/

/** Tells whether a certificate with these alternative names is valid for a host name or address. */
export function matchesHost({ dns, ips }: Record<'dns' | 'ips', readonly string[]>, host: string): boolean {
  const addresses = ips.map((ip) => Buffer.from(ipBytes(ip) ?? [])).filter(({ length }) => length > 0)
  return hostMismatchReason({ dns, ips: addresses }, host) === undefined
}

/** Returns Go's reason why `names` do not cover `host`; undefined if they do. */
export function hostMismatchReason(
  { dns, ips }: Pick<X509GeneralNames, 'dns' | 'ips'>,
  host: string,
): string | undefined {
  const address = ipBytes(host.replace(/^\[(.*)\]$/, '$1'))
  if (address !== undefined) {
    if (ips.some((ip) => unmapped(ip).equals(unmapped(Buffer.from(address))))) return undefined
    if (ips.length === 0) return `x509: cannot validate certificate for ${host} because it doesn't contain any IP SANs`
    return `x509: certificate is valid for ${ips.map(ipText).join(', ')}, not ${host}`
  }
  if (dns.some((pattern) => covers(pattern.toLowerCase(), host.toLowerCase()))) return undefined
  if (dns.length === 0) return `x509: certificate is not valid for any names, but wanted to match ${host}`
  return `x509: certificate is valid for ${dns.join(', ')}, not ${host}`
}

/** Tells whether a certificate's DNS name matches `host`. A wildcard matches exactly the first label. */
function covers(pattern: string, host: string): boolean {
  const name = host.replace(/\.$/, '')
  if (!HOST.test(name) || !HOST.test(pattern.replace(/^\*\./, ''))) return name !== '' && pattern === host
  return pattern === name || pattern === name.replace(/^[^.]+\./, '*.')
}

/** Returns why a CA's constraints forbid one of a certificate's names; undefined if they allow all. */
export function nameConstraintViolation(
  { permitted, excluded }: NonNullable<Certificate['constraints']>,
  { dns, ips, emails, uris }: X509GeneralNames,
): string | undefined {
  const judge = <T>(
    label: string,
    allowed: readonly T[],
    denied: readonly T[],
    has: (tree: T) => boolean,
    touches = has,
  ) => {
    if (allowed.length > 0 && !allowed.some(has)) return `${label} is not permitted by any constraint`
    return denied.some(touches) ? `${label} is excluded by constraint` : undefined
  }
  const judgeDomain = (label: string, name: string, allowed: readonly string[], denied: readonly string[]) => {
    if (name !== '' && !DOMAIN.test(name)) return `${label} cannot be matched against constraints`
    // A wildcard name also counts as excluded if it could match an excluded name.
    const touches = (tree: string): boolean =>
      isWithin(name, tree) || (name.startsWith('*') && parentOf(name) === parentOf(tree))
    return judge(label, allowed, denied, (tree) => isWithin(name, tree), touches)
  }
  return [
    ...ips.map((ip) => judge(`IP address "${ipText(ip)}"`, permitted.ips, excluded.ips, (range) => isIn(ip, range))),
    ...dns.map((name) => judgeDomain(`DNS name "${name}"`, name, permitted.dns, excluded.dns)),
    ...uris.map((uri) => {
      const host = /^[a-z][a-z0-9+.-]*:\/\/([\w.-]+)(?::\d*)?(?:[/?#]|$)/i.exec(uri)?.[1]
      if (host === undefined || ipBytes(host) !== undefined) return `URI "${uri}" cannot be matched against constraints`
      return judgeDomain(`URI "${uri}"`, host, permitted.uris, excluded.uris)
    }),
    ...emails.map((email) => {
      const [, local, domain = ''] = /^([\w+-]+(?:\.[\w+-]+)*)@([\w.-]+)$/.exec(email) ?? []
      if (!DOMAIN.test(domain)) return `email address "${email}" cannot be matched against constraints`
      const has = (tree: string): boolean =>
        tree.includes('@')
          ? tree.replace(/@.*/, (rest) => rest.toLowerCase()) === `${local}@${domain.toLowerCase()}`
          : isWithin(domain, tree)
      return judge(`email address "${email}"`, permitted.emails, excluded.emails, has)
    }),
  ].find((refusal) => refusal !== undefined)
}

/** Tells whether `name` is in the domain `tree`. With a leading dot, `tree` matches only its subdomains. */
function isWithin(name: string, tree: string): boolean {
  const [inner, outer] = [name.toLowerCase(), tree.toLowerCase()]
  return outer === '' || inner === outer || inner.endsWith(outer.startsWith('.') ? outer : `.${outer}`)
}

const parentOf = (name: string): string => name.toLowerCase().replace(/^[^.]*/, '')

/** Tells whether `ip` is in `range` (address, then mask). An IPv4-mapped IPv6 address matches only mapped ranges. */
const isIn = (ip: Buffer, range: Buffer): boolean =>
  range.length === 2 * ip.length &&
  unmapped(ip).length === unmapped(range.subarray(0, ip.length)).length &&
  ip.every((byte, i) => ((byte ^ range[i]!) & range[ip.length + i]!) === 0)

const unmapped = (ip: Buffer): Buffer => (/^0{20}ffff.{8}$/.test(ip.toString('hex')) ? ip.subarray(12) : ip)

function ipText(ip: Buffer): string {
  if (unmapped(ip).length === 4) return unmapped(ip).join('.')
  return new URL(`http://[${ip.toString('hex').replace(/.{4}(?!$)/g, '$&:')}]/`).hostname.slice(1, -1)
}
