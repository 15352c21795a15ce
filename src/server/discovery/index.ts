export { type DiscoveryAccess, type DiscoveryView, joinThroughService, viewService } from './join-through-registry.js'
export { clusterFromSrv } from './srv-cluster.js'
