export { createGrpcServer } from './server.js'
