export * from './auth-changes.js'
export { AuthStore, FIRST_AUTH_REVISION, ROOT } from './auth-store.js'
export { singleKeyPermissionRange } from './key-ranges.js'
export {
  type Bcrypt,
  BcryptHasher,
  PASSWORD_BYTES_MAX,
  isEmptyHash,
  isEmptyPassword,
  toEtcdBcryptHash,
} from './passwords.js'
export { type KeyCheckResult, Permissions, callerOf, isKeyCheckPending } from './permissions.js'
export * from './tokens/index.js'
