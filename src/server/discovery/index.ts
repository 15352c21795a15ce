export {
  type DiscoveryAccess,
  type DiscoveryView,
  joinThroughService,
  openDiscoveryView,
} from './join-through-service.ts'
export { clusterFromSrv } from './srv-cluster.ts'
