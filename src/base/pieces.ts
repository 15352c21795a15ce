// Splits a large buffer for writing to a socket. Node.js reports a write only when the socket has taken all of it, and
// merges queued writes. So an idle timeout sees the progress of a large transfer only if it is written in pieces, each
// after the previous one has completed.

const PIECE_BYTES = 64 * 1024

/** Yields consecutive pieces of `bytes`, without copying. */
export function* splitBytes(bytes: Uint8Array, pieceBytes = PIECE_BYTES): Generator<Uint8Array> {
  for (let pos = 0; pos < bytes.length; pos += pieceBytes) yield bytes.subarray(pos, pos + pieceBytes)
}
