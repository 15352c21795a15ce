// Parses a member's /quorate/journal, for `quorate status` and the status page.

import { type JsonFields, recordOf } from '../../base/json-fields.ts'
import { parseProblemsAndBackup } from './summary.ts'
import { parseWitness } from './witness.ts'

const listOf = (value: unknown): JsonFields[] => (Array.isArray(value) ? value.map(recordOf) : [])

/** Keeps only well-formed fields, since the response may come from another release. `clean` sanitizes each text. */
export function parseJournal(value: unknown, clean: (text: string) => string = String) {
  const stringIn = (value: unknown): string => (typeof value === 'string' ? clean(value) : '')
  const stringsIn = (value: unknown): string[] => (Array.isArray(value) ? value.map(stringIn) : [])
  const memberOf = ({ id, name, peerUrls, clientUrls, isLearner }: JsonFields) => ({
    id: stringIn(id),
    name: stringIn(name),
    peerUrls: stringsIn(peerUrls),
    clientUrls: stringsIn(clientUrls),
    isLearner: isLearner === true,
  })
  const linkOf = (link: JsonFields) => {
    const { id, name, urls, isEtcd, works, dialError, dialCause, tunnelError, detour, dialsUs } = link
    return {
      id: stringIn(id),
      name: stringIn(name),
      urls: stringsIn(urls),
      isEtcd: isEtcd === true,
      works: works === true,
      dialsUs: dialsUs === true,
      dialError: stringIn(dialError),
      ...(typeof dialCause === 'string' && { dialCause: stringIn(dialCause) }),
      tunnelError: stringIn(tunnelError),
      detour: stringIn(detour),
    }
  }
  const { name, id, steps, waits, links, heldVersion, members, hasLeader, build, autoCompaction } = recordOf(value)
  const { version, commit } = recordOf(build)
  const { certificates, unreadableCrls, leaderPriority, originMismatches, peerUrls, clusterId } = recordOf(value)
  return {
    name: stringIn(name),
    id: stringIn(id),
    ...(typeof clusterId === 'string' && { clusterId: stringIn(clusterId) }),
    steps: listOf(steps).map(({ time, step, fields }) => ({
      time: stringIn(time),
      step: stringIn(step),
      fields: Object.fromEntries(
        Object.entries(recordOf(fields)).map(([key, text]) => [stringIn(key), stringIn(text)]),
      ),
    })),
    waits: listOf(waits).map(({ since, task, code, why }) => ({
      since: stringIn(since),
      task: stringIn(task),
      why: stringIn(why),
      ...(typeof code === 'string' && { code: stringIn(code) }),
    })),
    ...(Array.isArray(links) && { links: listOf(links).map(linkOf) }),
    ...(Array.isArray(originMismatches) && { originMismatches: stringsIn(originMismatches) }),
    ...(stringIn(heldVersion) !== '' && { heldVersion: stringIn(heldVersion) }),
    ...(Array.isArray(certificates) && {
      certificates: listOf(certificates).map(({ file, subject, serial, notAfter }) => ({
        file: stringIn(file),
        subject: stringIn(subject),
        serial: stringIn(serial),
        notAfter: stringIn(notAfter),
      })),
    }),
    ...(Array.isArray(unreadableCrls) && {
      unreadableCrls: listOf(unreadableCrls).map(({ file, error }) => ({
        file: stringIn(file),
        error: stringIn(error),
      })),
    }),
    ...parseProblemsAndBackup(value, clean),
    ...parseWitness(value, clean),
    ...(Array.isArray(peerUrls) && { peerUrls: stringsIn(peerUrls) }),
    ...(Array.isArray(members) && { members: listOf(members).map(memberOf) }),
    ...(typeof hasLeader === 'boolean' && { hasLeader }),
    ...(typeof autoCompaction === 'string' && { autoCompaction: stringIn(autoCompaction) }),
    ...(typeof leaderPriority === 'number' && { leaderPriority }),
    ...(stringIn(version) !== '' && { build: { version: stringIn(version), commit: stringIn(commit) } }),
  }
}
