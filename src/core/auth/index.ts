export * from './auth-changes.ts'
export { AuthStore, FIRST_AUTH_REVISION, ROOT } from './auth-store.ts'
export { singleKeyPermissionRange } from './key-ranges.ts'
export {
  type Bcrypt,
  BcryptHasher,
  PASSWORD_BYTES_MAX,
  isEmptyHash,
  isEmptyPassword,
  toEtcdBcryptHash,
} from './passwords.ts'
export { type KeyCheckResult, Permissions, callerOf, isKeyCheckPending } from './permissions.ts'
export * from './tokens/index.ts'
