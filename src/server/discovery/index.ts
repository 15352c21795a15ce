export { type DiscoveryAccess, type DiscoveryView, joinThroughService, viewService } from './join-through-service.js'
export { clusterFromSrv } from './srv-cluster.js'
