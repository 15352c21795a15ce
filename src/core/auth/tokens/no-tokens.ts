// `--auth-token=` without a type: no tokens are issued, and only certificates identify users.

import { errors } from '../../../proto/index.ts'
import type { AuthTokenProvider } from './api.ts'

export const noTokens: AuthTokenProvider = {
  prefix: () => '',
  assign: () => undefined,
  issue: () => Promise.resolve(errors.authFailed),
  applied: () => undefined,
  check: () => undefined,
  forgetUser: () => undefined,
  forgetAll: () => undefined,
  close: () => undefined,
}
