export { BackendLocked, BackendNotOpened, LevelBackend, type LevelBackendOptions } from './level-backend.js'
export { levelDirectories } from './level-directories.js'
export { openLevelCopy } from './level-copy.js'
export { isLevelFile } from './private-files.js'
