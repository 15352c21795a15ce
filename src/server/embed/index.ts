export * from './api.js'
export { startCluster } from './cluster.js'
export { startEtcd, testEtcd } from './etcd.js'
