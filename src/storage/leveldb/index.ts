export { BackendLocked, BackendNotOpened, LevelBackend, type LevelBackendOptions } from './level-backend.js'
export { levelFolders } from './level-folders.js'
export { openLevelCopy } from './level-copy.js'
