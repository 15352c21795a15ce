export {
  type DiscoveryAccess,
  type DiscoveryView,
  joinThroughService,
  openDiscoveryView,
} from './join-through-service.js'
export { clusterFromSrv } from './srv-cluster.js'
