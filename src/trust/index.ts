export { matchesHost } from './names.js'
export {
  type ServerChecks,
  type Admitted,
  clientVerdict,
  connectTrusted,
  serverRefusal,
  trustingOptions,
} from './sockets.js'
export { TrustedCas, certificatesIn } from './verify.js'
