// Rules that combine several flags, in etcd's order and words. The first broken rule is reported.

import { REVISION_BUMP_MAX, formatDuration, parsePointInTime, parseS3Url } from '../../base/index.ts'
import { DEFAULT_CLUSTER } from './default-cluster.ts'
import { validateAuditFlags } from './audit-config.ts'
import { validateEtcdDatabaseFlag } from './etcd-database.ts'
import { resolveGates } from './feature-gates.ts'
import { quote } from './go-text.ts'
import { validateMemoryLimit } from './memory-limit.ts'
import { type DeferredLogLine, line } from './outcome.ts'
import type { Settings } from './settings.ts'
import { type ListenUrl, isIp, isUnix, parseCluster, splitHostPort, urlTexts } from './urls.ts'

export const UNSET_ADVERTISE = '--advertise-client-urls is required when --listen-client-urls is set explicitly'

const ELECTION_MAX_MS = 50_000

/** Minimum of --quorate-remove-after, so that a member is not removed while it merely restarts. */
const REMOVE_AFTER_MIN_NS = 10_000 * 1_000_000

/** Minimum of --quorate-learner-max-lag. A read replica measures its lag only every 200 ms. */
const LAG_MIN_NS = 500 * 1_000_000

const MILLION = 1_000_000

/** Validates the settings. Returns the error of the first broken rule, and appends warnings to `lines`. */
export const validate = (settings: Settings, advertiseMissing: boolean, lines: DeferredLogLine[]): string | undefined =>
  listenRules(settings, lines) ??
  advertiseRules(settings, advertiseMissing) ??
  bootstrapRules(settings) ??
  timingRules(settings) ??
  (advertiseMissing ? UNSET_ADVERTISE : undefined) ??
  compactionModeRule(settings) ??
  absenceRule(settings) ??
  replicaRules(settings) ??
  witnessRule(settings) ??
  tracingRule(settings) ??
  validateAuditFlags(settings) ??
  validateMemoryLimit(settings) ??
  validateEtcdDatabaseFlag(settings) ??
  featureRules(settings, lines) ??
  tlsRules(settings)

const listenRules = (settings: Settings, lines: DeferredLogLine[]): string | undefined => {
  const before =
    bindProblem(settings.get('listen-peer-urls')) ??
    bindProblem(settings.get('listen-client-urls')) ??
    bindProblem(settings.get('listen-client-http-urls'))
  if (before !== undefined) return before
  if (settings.get('listen-client-http-urls').length === 0) {
    const text = 'Running http and grpc server on single port. This is not recommended for production.'
    lines.push(line('warn', text))
  }
  return bindProblem(settings.get('listen-metrics-urls'))
}

const bindProblem = (urls: readonly ListenUrl[]): string | undefined => {
  const bad = urls.find((url) => !isUnix(url) && url.hostname !== 'localhost' && !isIp(url.hostname))
  return bad === undefined ? undefined : `expected IP in URL for binding (${bad.text})`
}

const advertiseRules = (settings: Settings, advertiseMissing: boolean): string | undefined => {
  const peers = settings.get('initial-advertise-peer-urls')
  const peerProblem = hostProblem(peers)
  if (peerProblem !== undefined) {
    return `--initial-advertise-peer-urls ${quote(urlTexts(peers).join(','))} must be "host:port" (${peerProblem})`
  }
  const clients = advertiseMissing ? [] : settings.get('advertise-client-urls')
  const clientProblem = hostProblem(clients)
  if (clientProblem === undefined) return undefined
  const form = '"host:port", "unix:/path/to/socket" or "unixs:/path/to/socket"'
  return `--advertise-client-urls ${quote(urlTexts(clients).join(','))} must be in the format ${form} (${clientProblem})`
}

const hostProblem = (urls: readonly ListenUrl[]): string | undefined => {
  for (const url of urls) {
    if (isUnix(url)) continue // the name of a file, which has no host
    const address = splitHostPort(url.host)
    if (!address.ok) return address.error
    if (address.value.hostname === '') return `unexpected empty host (${url.text})`
  }
  return undefined
}

const bootstrapRules = (settings: Settings): string | undefined => {
  const state = settings.get('initial-cluster-state')
  if (!['new', 'existing', 'auto', 'join'].includes(state)) return `unexpected clusterState ${quote(state)}`
  const expected = state === 'auto' || state === 'join' ? expectationRule(settings) : undefined
  if (expected !== undefined) return expected
  const restore = restoreRule(settings)
  if (restore !== undefined) return restore
  const endpoints = settings.get('discovery-endpoints')
  const sources = [settings.get('initial-cluster') !== '', settings.get('discovery-srv') !== '', endpoints.length > 0]
  if (sources.filter(Boolean).length > 1) {
    return 'multiple discovery or bootstrap flags are set. Choose one of "initial-cluster", "discovery-endpoints" or "discovery-srv"'
  }
  if ((settings.get('discovery-token') !== '') !== endpoints.length > 0) {
    return 'both --discovery-token and --discovery-endpoints must be set'
  }
  if (endpoints.some((endpoint) => endpoint.trim() === '')) {
    return '--discovery-endpoints must not contain empty endpoints'
  }
  return undefined
}

const expectationRule = (settings: Settings): string | undefined => {
  const expected = settings.get('quorate-expect')
  if (settings.get('discovery-endpoints').length > 0) {
    return expected === 0
      ? undefined
      : '--quorate-expect contradicts --discovery-endpoints: the discovery service has the size'
  }
  // A member cannot tell whether DNS has all SRV records yet, so the operator must give their number.
  if (settings.get('discovery-srv') !== '') {
    return expected < 2 ? '--quorate-expect must be the number of SRV records, at least 2' : undefined
  }
  const cluster = parseCluster(settings.get('initial-cluster'))
  if (!cluster.ok || cluster.value.size === 0 || expected <= cluster.value.size) return undefined
  return `--quorate-expect is ${expected}, but --initial-cluster has ${cluster.value.size} members`
}

const restoreRule = (settings: Settings): string | undefined => {
  const from = settings.get('quorate-restore-from')
  for (const flag of ['quorate-restore-id', 'quorate-force-once'] as const) {
    // The ID becomes part of a file name.
    if (!/^[\w.:+-]{0,100}$/.test(settings.get(flag))) return `--${flag} takes up to 100 letters, digits and _ . : + -`
  }
  if (settings.get('quorate-restore-id') !== '' && settings.get('quorate-restore-to-time') === '')
    return '--quorate-restore-id needs --quorate-restore-to-time'
  if (!settings.get('quorate-accept-loss').every((id) => /^[0-9a-f]{1,16}$/.test(id)))
    return '--quorate-accept-loss takes member IDs in hex'
  if (settings.get('quorate-bump-revision') > REVISION_BUMP_MAX)
    return `--quorate-bump-revision must be at most ${REVISION_BUMP_MAX}`
  if (settings.get('quorate-restore-max-age') < 0) return '--quorate-restore-max-age must not be negative'
  const time = settings.get('quorate-restore-to-time')
  if (time !== '') {
    const timeMs = parsePointInTime(time)
    if (!timeMs.ok) return `--quorate-restore-to-time: ${quote(time)} ${timeMs.error}`
    if (from === '') return '--quorate-restore-to-time needs --quorate-restore-from'
    if (settings.get('quorate-restore-max-age') > 0)
      return '--quorate-restore-to-time contradicts --quorate-restore-max-age'
  }
  if (from === '') return undefined
  if (/^\w+:\/\//.test(from) && parseS3Url(from) === undefined) {
    return `--quorate-restore-from is ${quote(from)}, but must be a directory or s3://bucket/prefix`
  }
  const state = settings.get('initial-cluster-state')
  if (state === 'auto' || state === 'join') return undefined
  const cluster = parseCluster(settings.get('initial-cluster'))
  const isFound = settings.get('discovery-srv') !== '' || settings.get('discovery-endpoints').length > 0
  // With the state `new`, members do not compare what they restore, so several could start from different data.
  return state === 'new' && !isFound && (!cluster.ok || cluster.value.size < 2)
    ? undefined
    : '--quorate-restore-from needs --initial-cluster-state=auto, or a new cluster of one member'
}

/** The message omits the value, since a wrong URL may hold a password. */
const witnessRule = (settings: Settings): string | undefined => {
  const url = settings.get('quorate-witness')
  if (url === '' || parseS3Url(url) !== undefined) return undefined
  return '--quorate-witness must be s3://bucket/prefix; for a store other than Amazon S3, also set AWS_ENDPOINT_URL_S3'
}

const timingRules = (settings: Settings): string | undefined => {
  const heartbeat = settings.get('heartbeat-interval')
  const election = settings.get('election-timeout')
  if (heartbeat === 0) return '--heartbeat-interval must be >0 (set to 0ms)'
  if (election === 0) return '--election-timeout must be >0 (set to 0ms)'
  if (5 * heartbeat > election) {
    return `--election-timeout[${election}ms] should be at least as 5 times as --heartbeat-interval[${heartbeat}ms]`
  }
  if (election > ELECTION_MAX_MS) {
    return `--election-timeout[${election}ms] is too long, and should be set less than ${ELECTION_MAX_MS}ms`
  }
  return undefined
}

const compactionModeRule = (settings: Settings): string | undefined => {
  const mode = settings.get('auto-compaction-mode')
  if (mode === 'periodic' || mode === 'revision') return undefined
  return mode === '' ? 'undefined auto-compaction-mode' : `unknown auto-compaction-mode ${quote(mode)}`
}

const absenceRule = (settings: Settings): string | undefined => {
  const removeAfter = settings.get('quorate-remove-after')
  if (removeAfter === 0 || removeAfter >= REMOVE_AFTER_MIN_NS) return undefined
  return '--quorate-remove-after must be 0 or at least 10s, so that a member can restart'
}

const replicaRules = (settings: Settings): string | undefined => {
  const lagMax = settings.get('quorate-learner-max-lag')
  if (!settings.get('quorate-learner-reads'))
    return lagMax === 0 ? undefined : '--quorate-learner-max-lag needs --quorate-learner-reads'
  if (lagMax !== 0 && lagMax < LAG_MIN_NS) return '--quorate-learner-max-lag must be 0 or at least 500ms'
  const state = settings.get('initial-cluster-state')
  if (state !== 'auto' && state !== 'join') return undefined
  const needs = `--quorate-learner-reads with --initial-cluster-state=${state} needs`
  if (settings.get('max-learners') < 2) return `${needs} --max-learners of at least 2, the same on all members`
  // A read replica must not be an initial member, since those are voters. With discovery or the default
  // --initial-cluster, it could become one.
  const listed = settings.get('initial-cluster')
  const cluster = parseCluster(listed)
  const initialMembers = cluster.ok
    ? [...cluster.value.keys()].slice(0, settings.get('quorate-expect') || undefined)
    : []
  const mayBeInitial = listed === '' || listed === DEFAULT_CLUSTER || initialMembers.includes(settings.get('name'))
  return mayBeInitial ? `${needs} an --initial-cluster that lists the voters, without this member` : undefined
}

const tracingRule = (settings: Settings): string | undefined => {
  if (!settings.get('enable-distributed-tracing')) return undefined
  const rate = settings.get('distributed-tracing-sampling-rate')
  const why =
    rate < 0
      ? 'tracing sampling rate must be positive'
      : rate > MILLION
        ? 'tracing sampling rate must be less than 1000000'
        : undefined
  return why === undefined ? undefined : `distributed tracing configurition is not valid: (${why})`
}

const featureRules = (settings: Settings, lines: DeferredLogLine[]): string | undefined => {
  const enabled = new Map(resolveGates(settings.get('feature-gates')).map((gate) => [gate.name, gate.enabled]))
  const [checkpoint, persist] = [enabled.get('LeaseCheckpoint'), enabled.get('LeaseCheckpointPersist')]
  if (checkpoint === true && persist !== true) {
    const text =
      'Detected that checkpointing is enabled without persistence. Consider enabling feature gate LeaseCheckpointPersist'
    lines.push(line('warn', text))
  }
  if (persist === true && checkpoint !== true) {
    return 'enabling feature gate LeaseCheckpointPersist requires enabling feature gate LeaseCheckpoint'
  }
  const hashTime = settings.get('compact-hash-check-time')
  if (hashTime <= 0) return `--compact-hash-check-time must be >0 (set to ${formatDuration(hashTime)})`
  const name = settings.get('name')
  if (name === 'default') {
    const text =
      "it isn't recommended to use default name, please set a value for --name. Note that etcd might run into issue when multiple members have the same default name"
    lines.push(line('warn', text, { name }))
  }
  return undefined
}

const TLS_VERSIONS = ['TLS1.2', 'TLS1.3']

const tlsRules = (settings: Settings): string | undefined => {
  const [min, max] = [settings.get('tls-min-version'), settings.get('tls-max-version')]
  for (const version of [min, max]) {
    if (version !== '' && !TLS_VERSIONS.includes(version)) {
      return `unexpected TLS version ${quote(version)} (must be one of: TLS1.2, TLS1.3)`
    }
  }
  if (max !== '' && min > max) return `min version (${min}) is greater than max version (${max})`
  if (min === 'TLS1.3' && settings.get('cipher-suites').length > 0) {
    return 'cipher suites cannot be configured when only TLS1.3 is enabled'
  }
  return undefined
}
