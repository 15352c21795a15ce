export {
  type TokenIdentity,
  type TokenGrant,
  type PasswordHasher,
  PasswordRefused,
  type AuthTokenProvider,
} from './api.js'
export { type JwtOptions, openJwtTokens } from './jwt-tokens.js'
export { noTokens } from './no-tokens.js'
export { SimpleTokens } from './simple-tokens.js'
