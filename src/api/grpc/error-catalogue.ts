import { errorText } from '../../base/index.ts'
import { Code, type Status, isFatal } from '../../env/index.ts'

export { errors } from '../../proto/index.ts'

/**
 * Returns the status for an error that is not one of etcd's known `errors`: UNKNOWN with its text, as in etcd.
 * @throws `error` again if it is fatal: the member's state may be broken, so the process must stop
 */
export function unmappedError(error: unknown): Status {
  if (isFatal(error)) throw error
  return Object.freeze({ code: Code.unknown, message: errorText(error) })
}
