// The name under which the program was called, usually that of a link.

const file = process.argv[1]?.replace(/^.*[\\/]/s, '') ?? ''

/** Undefined if Node.js was given the script. */
const TYPED = file === '' || /\.[cm]?js$/.test(file) ? undefined : file

/** The tool of etcd that the program stands in for. A name such as `etcdctl-3.7` must not start a server either. */
export const TOOL = (['etcdctl', 'etcdutl'] as const).find((name) => TYPED?.startsWith(name))

/** Where `quorate get` and its like deliberately differ from etcdctl, the program called `etcdctl` does not. */
export const IS_ETCDCTL = TOOL === 'etcdctl'

/** A command such as `quorate get`, or the command lines of a help text: indented, or quoted with an argument. */
const COMMAND_LINE = /^(?:quorate|etcd)(?=(?: [a-z-]+)*$)|(?<=\n {2})etcd(?= )|(?<=")etcd(?= (?:--help|gateway))/g

/** Replaces the program's name in `text` by the one that was typed. */
export const asTyped = (text: string): string => (TYPED === undefined ? text : text.replace(COMMAND_LINE, () => TYPED))
