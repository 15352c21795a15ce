export { MalformedDer } from './der.js'
export { matchesHost } from './names.js'
export { Extension, Signature, Usage } from './oids.js'
export { revokedSerialsIn } from './revocation-list.js'
export {
  type ServerVerifyOptions,
  clientCasOf,
  clientCertificateError,
  connectTrusted,
  openCertificateError,
  serverCertificateError,
  deferredVerifyContext,
  deferredVerifyOptions,
  withGoKeySizes,
  CertificateRefused,
} from './sockets.js'
export { systemCas } from './system-cas.js'
export { type Warn, readCaBundle, readCertAndKey } from './tls-files.js'
export { type TlsInput, tlsInput } from './tls-input.js'
export { certificateValidityProblem } from './validity.js'
export { TrustedCas, certificatesIn, forbiddenHost } from './verify.js'
