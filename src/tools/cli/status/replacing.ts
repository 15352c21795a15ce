// The check before a step of a migration from etcd: may one member be replaced now?
//
// It is unknown which peers the member will be able to connect to once it runs quorate. So the step is safe only if the
// others have a quorum without it, and no link depends on connections that it opens. A link that only one side can dial
// is healthy, but fails this check: members that are replaced later, with the same settings, will fail alike.

import { ConnectivityGraph, type MemberConnectivity } from './links.ts'

/** Returns the reasons against replacing the member with this name or ID, each with its remedy. */
export function reasonsNotToReplace(members: readonly MemberConnectivity[], nameOrId: string): string[] {
  const member = members.find(({ name, id }) => name === nameOrId || id === nameOrId)
  if (member === undefined) return [`no member has this name or ID; name one that the status lists`]
  const graph = new ConnectivityGraph(members)
  const undialed = graph.broken.map(
    ({ from, to, urls, error, cause }) =>
      `${from} cannot dial ${to} at ${urls.join(', ')}: ${error}${remedyOf(from, cause)}`,
  )
  const untunneled = members.flatMap(({ name, links = [] }) =>
    links
      .filter(({ dialError, tunnelError = '' }) => dialError === '' && tunnelError !== '')
      .map(
        (link) =>
          `${name} may not reach ${link.name} once that runs quorate: ${link.tunnelError}; ` +
          'if there is a proxy, let it forward /raft/tunnel and its responses',
      ),
  )
  const obstacles = [...undialed, ...untunneled]
  const { canStop, canStopReason } = graph.verdictOf(member)
  if (canStop === 'yes') return obstacles
  const remedy = canStop === 'unknown' && member.isLeader ? '; move the leadership with "etcdctl move-leader"' : ''
  const verb = canStop === 'no' ? 'depends' : 'may depend'
  return [...obstacles, `the cluster ${verb} on ${member.name}: ${canStopReason}${remedy}`]
}

function remedyOf(from: string, cause: string | undefined): string {
  if (cause === 'tls') return '; check the peer certificates and --peer-trusted-ca-file of both'
  // The error text of a failed tunnel already includes a remedy.
  if (cause === 'tunnel' || cause === 'no-tunnel') return ''
  if (cause === 'lookup') return `; let ${from} resolve the name, or run "etcdctl member update"`
  return '; check that it runs, and the firewall or proxy, or correct the URL with "etcdctl member update"'
}
