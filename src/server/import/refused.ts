/** The state in etcd's files cannot be taken over. The message says why, and what to do. */
export class ImportRefused extends Error {
  override readonly name = 'ImportRefused'
}
