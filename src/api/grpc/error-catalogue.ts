import { errorText } from '../../base/index.js'
import { Code, type Status, isFatal } from '../../env/index.js'

export { errors } from '../../proto/index.js'

/**
 * Returns the status for an error outside the catalogue: UNKNOWN with its plain text, as in etcd.
 * @throws an exception of the member's state, which a promise has carried here and which must still stop the process
 */
export function unmappedError(error: unknown): Status {
  if (isFatal(error)) throw error
  return Object.freeze({ code: Code.unknown, message: errorText(error) })
}
