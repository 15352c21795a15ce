// The package `quorate`: runs etcd inside other programs.
export * from './connect.js'
export * from './server/embed/index.js'
export * from './server/supervisor/index.js'
