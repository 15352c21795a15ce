export * from './api.ts'
export { startCluster } from './cluster.ts'
export { startEtcd, testEtcd } from './etcd.ts'
