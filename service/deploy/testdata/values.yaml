# The values of docs/cluster/deploy.md, and a ServiceMonitor.
image: tidemark:1
tlsSecret: tidemark-tls
peerSecret: tidemark-peer
peerCert: peer-$(TIDEMARK_NAME)-cert.pem
peerKey: peer-$(TIDEMARK_NAME)-key.pem
authSecret: tidemark-auth
serviceMonitor: {enabled: true, tokenSecret: tidemark-monitor}
