/**
 * Reports whether the executable was started with NODE_OPTIONS. Its entry code hides that variable from Node.js by
 * changing the first letter to lower case (host/node-options.ts). Only Linux has the executable. Windows ignores the
 * case of names, so the test would find an ordinary NODE_OPTIONS there.
 */
export const hasHiddenNodeOptions = (): boolean => process.platform === 'linux' && 'nODE_OPTIONS' in process.env
