import { errorText } from '../../base/index.js'
import { Code, type Status } from '../../env/index.js'

export { errors } from '../../proto/index.js'

/** Returns the status for an error outside the catalogue: UNKNOWN with its plain text, as in etcd. */
export const unmappedError = (error: unknown): Status =>
  Object.freeze({ code: Code.unknown, message: errorText(error) })
