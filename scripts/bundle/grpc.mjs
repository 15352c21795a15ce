// Bundles only the client of grpc-js, which loads in a fraction of the time of the whole package.
import { readFileSync } from 'node:fs'

/** The parts of grpc-js that a client uses. Its index also loads a server, and parsers of .proto files. */
const GRPC = `
require('@grpc/grpc-js/build/src/call-credentials')
require('@grpc/grpc-js/build/src/channel')
exports.Client = require('@grpc/grpc-js/build/src/client').Client
exports.Metadata = require('@grpc/grpc-js/build/src/metadata').Metadata
exports.status = require('@grpc/grpc-js/build/src/constants').Status
exports.connectivityState = require('@grpc/grpc-js/build/src/connectivity-state').ConnectivityState
exports.credentials = require('@grpc/grpc-js/build/src/channel-credentials').ChannelCredentials
exports.experimental = {
  registerResolver: require('@grpc/grpc-js/build/src/resolver').registerResolver,
  statusOrFromError: require('@grpc/grpc-js/build/src/call-interface').statusOrFromError,
}
require('@grpc/grpc-js/build/src/resolver-dns').setup()
require('@grpc/grpc-js/build/src/resolver-uds').setup()
require('@grpc/grpc-js/build/src/resolver-ip').setup()
require('@grpc/grpc-js/build/src/load-balancer-pick-first').setup()
`

/** The client disables channelz, but grpc-js still makes its trackers, and names channels by their IDs in traces. */
const CHANNELZ = `
class Tracker {
  addTrace() {}
  addCallStarted() {}
  addCallSucceeded() {}
  addCallFailed() {}
  refChild() {}
  unrefChild() {}
}
for (const kind of ['Trace', 'CallTracker', 'ChildrenTracker'])
  exports['Channelz' + kind] = exports['Channelz' + kind + 'Stub'] = Tracker
let ids = 0
for (const kind of ['Channel', 'Subchannel', 'Socket'])
  exports['registerChannelz' + kind] = (name) => ({ id: ++ids, name, kind: kind.toLowerCase() })
exports.unregisterChannelzRef = () => {}
`

/** Stubs for files of grpc-js that only its servers, its own proxy support, channelz, service configs and xDS use. */
const UNUSED_FILES = new Map([
  [
    './http_proxy',
    'exports.mapProxyName = (target) => ({ target, extraOptions: {} }); exports.getProxiedConnection = async () => null',
  ],
  ['./channelz', CHANNELZ],
  ['./make-client', ''],
  ['./service-config', ''],
  ['./single-subchannel-channel', ''],
])

export const grpcClient = {
  name: 'grpc-client',
  setup({ onResolve, onLoad }) {
    onResolve({ filter: /^@grpc\/grpc-js$/ }, () => ({ path: 'grpc', namespace: 'own' }))
    onResolve({ filter: /^\.\// }, ({ path, importer }) =>
      UNUSED_FILES.has(path) && importer.includes('grpc-js') ? { path, namespace: 'own' } : undefined,
    )
    onLoad({ filter: /.*/, namespace: 'own' }, ({ path }) => ({
      contents: UNUSED_FILES.get(path) ?? GRPC,
      resolveDir: '.',
    }))
    // grpc-js reads only its version there.
    onLoad({ filter: /grpc-js.package\.json$/ }, ({ path }) => ({
      contents: JSON.stringify({ version: JSON.parse(readFileSync(path, 'utf8')).version }),
      loader: 'json',
    }))
  },
}
