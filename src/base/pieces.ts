// Node.js reports a write only when the socket has taken all of it, and joins writes that wait. So a timeout sees the
// progress of a large transfer only if it is written in pieces, each after the one before.

const PIECE_BYTES = 64 * 1024

/** Yields views of `bytes`. */
export function* piecesOf(bytes: Uint8Array, pieceBytes = PIECE_BYTES): Generator<Uint8Array> {
  for (let pos = 0; pos < bytes.length; pos += pieceBytes) yield bytes.subarray(pos, pos + pieceBytes)
}
