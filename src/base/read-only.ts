// Lets `await using` close a file that was only read.
//
// If a block and its disposal both throw, the caller gets a SuppressedError, which has the code and the message of
// neither. A failed close loses nothing after reads, so it is ignored here. After writes it may be the only sign of
// lost data: close such a file in a `finally`.

/** Returns `opened` itself, with a disposal that closes it and never rejects. */
export const readOnly = <T extends { close(): Promise<void> }>(opened: T): T & AsyncDisposable =>
  Object.assign(opened, { [Symbol.asyncDispose]: () => opened.close().catch(() => undefined) })
