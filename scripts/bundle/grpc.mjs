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

/** Stubs for packages that only channelz uses, which the client disables. */
const UNUSED = new Map([
  ['@grpc/proto-loader', ''],
  ['@js-sdsl/ordered-map', 'exports.OrderedMap = class { eraseElementByKey() {} }'],
])

/** Stubs for files of grpc-js that only its servers, its own proxy support, service configs and xDS use. */
const UNUSED_FILES = new Map([
  [
    './http_proxy',
    'exports.mapProxyName = (target) => ({ target, extraOptions: {} }); exports.getProxiedConnection = async () => null',
  ],
  ['./admin', ''],
  ['./make-client', ''],
  ['./service-config', ''],
  ['./single-subchannel-channel', ''],
])

export const grpcClient = {
  name: 'grpc-client',
  setup({ onResolve, onLoad }) {
    onResolve({ filter: /^@grpc\/grpc-js$/ }, () => ({ path: 'grpc', namespace: 'own' }))
    onResolve({ filter: /^@/ }, ({ path }) => (UNUSED.has(path) ? { path, namespace: 'own' } : undefined))
    onResolve({ filter: /^\.\// }, ({ path, importer }) =>
      UNUSED_FILES.has(path) && importer.includes('grpc-js') ? { path, namespace: 'own' } : undefined,
    )
    onLoad({ filter: /.*/, namespace: 'own' }, ({ path }) => ({
      contents: UNUSED.get(path) ?? UNUSED_FILES.get(path) ?? GRPC,
      resolveDir: '.',
    }))
    // grpc-js reads only its version there.
    onLoad({ filter: /grpc-js.package\.json$/ }, ({ path }) => ({
      contents: JSON.stringify({ version: JSON.parse(readFileSync(path, 'utf8')).version }),
      loader: 'json',
    }))
  },
}
