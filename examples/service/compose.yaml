# Three instances that are their own cluster; see README.md. Each is a service of its own, because replicas have
# neither stable names nor separate volumes. None depends on another: the first start needs all three at once.
x-instance: &instance
  build: .
  restart: unless-stopped
  stop_grace_period: 30s
  healthcheck:
    test: [CMD, node, -e, "fetch('http://127.0.0.1:8080/healthz').then((r) => process.exit(r.ok ? 0 : 1))"]
    interval: 5s
    start_period: 60s

x-cluster: &cluster
  PEERS: web-0,web-1,web-2
  CLUSTER_SECRET: ${CLUSTER_SECRET:?make one as README.md says}

services:
  web-0:
    <<: *instance
    environment: { <<: *cluster, ADDRESS: web-0, HOST: web-0 }
    ports: ['127.0.0.1:8080:8080']
    volumes: ['web-0:/data']
  web-1:
    <<: *instance
    environment: { <<: *cluster, ADDRESS: web-1, HOST: web-1 }
    ports: ['127.0.0.1:8081:8080']
    volumes: ['web-1:/data']
  web-2:
    <<: *instance
    environment: { <<: *cluster, ADDRESS: web-2, HOST: web-2 }
    ports: ['127.0.0.1:8082:8080']
    volumes: ['web-2:/data']

volumes:
  web-0:
  web-1:
  web-2:
