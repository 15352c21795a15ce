export { type RegistryAccess, type RegistryView, joinThroughRegistry, viewRegistry } from './join-through-registry.js'
export { clusterFromSrv } from './srv-cluster.js'
