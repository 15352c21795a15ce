export { MalformedDer } from './der.ts'
export { matchesHost } from './names.ts'
export { Extension, Signature, Usage } from './oids.ts'
export { revokedSerialsIn } from './revocation-list.ts'
export { UNKNOWN_CA } from './rules.ts'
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
} from './sockets.ts'
export { systemCas } from './system-cas.ts'
export { type Warn, readCaBundle, readCertAndKey } from './tls-files.ts'
export { tlsInput } from './tls-input.ts'
export { certificateValidityProblem } from './validity.ts'
export { TrustedCas, certificatesIn, forbiddenHost } from './verify.ts'
