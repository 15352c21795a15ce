export { type Checked, type Grant, type PasswordHasher, PasswordRefused, type TokenKeeper } from './api.js'
export { type JwtOptions, openJwtTokens } from './jwt-tokens.js'
export { noTokens } from './no-tokens.js'
export { SimpleTokens } from './simple-tokens.js'
