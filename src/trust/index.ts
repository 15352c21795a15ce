export { MalformedDer } from './der.js'
export { matchesHost } from './names.js'
export { Extension, Signature, Usage } from './oids.js'
export { serialsIn } from './revocation-list.js'
export {
  type ServerChecks,
  clientCasOf,
  clientRefusal,
  connectTrusted,
  serverRefusal,
  trustingContext,
  trustingOptions,
  withGoKeySizes,
} from './sockets.js'
export { systemCas } from './system-cas.js'
export { type TlsInput, tlsInput } from './tls-input.js'
export { invalidityOf } from './validity.js'
export { TrustedCas, certificatesIn, forbiddenHost } from './verify.js'
