// The name under which the program was called, usually that of a link.

const file = process.argv[1]?.replace(/^.*[\\/]/s, '') ?? ''

/** Name that the user typed; undefined if the program was started as `node script.js`. */
const TYPED = file === '' || /\.[cm]?js$/.test(file) ? undefined : file

/** The etcd tool that the program acts as. A prefix suffices, so that `etcdctl-3.7` does not start a server. */
export const EMULATED_TOOL = (['etcdctl', 'etcdutl'] as const).find((name) => TYPED?.startsWith(name))

/** True if called as `etcdctl`. Commands then match etcdctl even where `quorate get` and others differ on purpose. */
export const IS_ETCDCTL = EMULATED_TOOL === 'etcdctl'

/** Matches the program's name in a command such as `quorate get`, and in a help text's indented or quoted commands. */
const COMMAND_LINE = /^(?:quorate|etcd)(?=(?: [a-z-]+)*$)|(?<=\n {2})etcd(?= )|(?<=")etcd(?= (?:--help|gateway))/g

/** Replaces the program's name in `text` by the one that was typed. */
export const withProgramName = (text: string): string =>
  TYPED === undefined ? text : text.replace(COMMAND_LINE, () => TYPED)
