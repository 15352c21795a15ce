// The package `quorate`: runs etcd inside other programs.
export * from './connect.ts'
export * from './server/embed/index.ts'
export * from './server/supervisor/index.ts'
