/**
 * Thrown when a header block cannot be decoded. The tables of both sides may differ from then on, so the connection
 * ends (COMPRESSION_ERROR).
 */
export class CompressionError extends Error {
  override readonly name = 'CompressionError'
}
