export {
  type TokenIdentity,
  type TokenGrant,
  type PasswordHasher,
  PasswordRefused,
  type AuthTokenProvider,
} from './api.ts'
export { type JwtOptions, openJwtTokens } from './jwt-tokens.ts'
export { noTokens } from './no-tokens.ts'
export { SimpleTokens } from './simple-tokens.ts'
