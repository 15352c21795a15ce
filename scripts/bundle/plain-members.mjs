// Turns the `#private` members of the write path's classes into properties named `$private`. V8 reaches a private member
// through a keyed inline cache until TurboFan has run, which at an ordinary load takes minutes.
// docs/internals/runtime.md has the gain.
//
// The sources stay private, so the type checker still guards them. A file in which a class extends another is left
// alone: then a chain of classes has plain members only at its root, and no two can collide.
import { readFileSync } from 'node:fs'

/** Instances of these classes are never logged, copied or frozen, which would now show their members. */
const WRITE_PATH =
  /[\\/]src[\\/](base|env|proto|member|core[\\/](raft|mvcc|apply|lease)|net[\\/](http2|hpack|grpc|peer)|storage[\\/](wal|values)|api[\\/](grpc|invoker)|server[\\/](memory|disk)|telemetry[\\/](metrics|activity))[\\/].*\.ts$/
const SUBCLASS = /\bclass\b[^{<]*(<[^{]*>)?[^{<]*\bextends\b/
/** A use, or a declaration. esbuild refuses a file in which any other form remains. */
const PRIVATE = /(\.|^ +(?:(?:static|readonly|async|get|set) )*\*?)#(?=[a-z]\w*)/gim

export const plainMembers = {
  name: 'plain-members',
  setup({ onLoad }) {
    onLoad({ filter: WRITE_PATH }, ({ path }) => {
      const text = readFileSync(path, 'utf8')
      return SUBCLASS.test(text) ? undefined : { contents: text.replace(PRIVATE, '$1$$'), loader: 'ts' }
    })
  },
}
