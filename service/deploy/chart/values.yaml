# docs/cluster/deploy.md shows an installation. The chart refuses an unknown value, and two that contradict each other.

image: "" # required: build it from service/deploy/Dockerfile, and push it to your registry
imagePullSecrets: []
# "helm upgrade" refuses a lower number while a surplus pod is ready. "helm template" and "helm rollback" do not check that.
replicas: 3

# The updater is a small pod that replaces an outdated member once all others have been ready for 10 s. It replaces a
# Pending pod at once. It also works after "helm rollback" and "kubectl apply". "helm --wait" waits for it, but
# "kubectl rollout status" does not work for the StatefulSet.
updaterImage: "" # the default is image. Set it if that image is too old to have the updater
manualUpdate: false # true leaves out the updater and its role. After an upgrade, you then delete the pods yourself

# The names of three secrets in the release's namespace. The members follow changes without a restart.
tlsSecret: "" # for clients: tls.crt, tls.key and ca.crt
peerSecret: "" # between the members, from a CA of their own: ca.crt, and the next two keys
# Each pod mounts the whole peer secret. So one certificate for all pods is as safe as one for each.
peerCert: tls.crt # has each pod's name as a DNS name. For one certificate a pod, use $(TIDEMARK_NAME) in these two
peerKey: tls.key
authSecret: "" # tokens and acl.json

# Each secret is required, unless you ask for the danger here. Do so only if something else protects the network.
insecure: false # lets you leave out tlsSecret. Anyone who reads the traffic then sees the records and the tokens
# Without authSecret, the next two let anyone read and change all logs. With it, the ACL has the rights of "anonymous".
allowAnonymous: false # lets in clients of gRPC and HTTP that have no token
kafkaAllowAnonymous: false # lets in Kafka clients that have no token
peerAllowAnonymous: false # lets you leave out peerSecret. Anyone may then join, and read and change all logs

clusterDomain: cluster.local
# The host to which the members send clients, such as $(TIDEMARK_NAME).log.example. The default is the
# pod's name in the headless service. Set it for clients outside Kubernetes. The chart does not route their traffic.
advertisedHost: ""
replicationFactor: 0 # --replication-factor; 0 leaves the server's default
# From 1.35 on, Kubernetes can copy the zone's label from the node to the pod. A pod without the label has no rack.
rackLabel: "" # the pod's label that has its --rack, such as topology.kubernetes.io/zone
# To encrypt, add the key "keys" to authSecret, and set TIDEMARK_KEYS: /etc/tidemark/auth/keys.
env: {} # more settings, such as TIDEMARK_LOG_LEVEL: debug. They override the defaults of the chart, but not its ports or guards

storage: # the volume of each pod. Kubernetes does not let an upgrade change it
  size: 10Gi
  className: ""
resources: # there is no CPU limit, since a throttled member can lose its leadership
  requests: {cpu: 500m, memory: 1Gi}
  limits: {memory: 1Gi} # raise it with the request

antiAffinity: kubernetes.io/hostname # no two pods share a value of this label of the nodes; "" lets them
nodeSelector: {}
tolerations: []
podSecurityContext: {runAsUser: 65532, runAsGroup: 65532, fsGroup: 65532}
podAnnotations: {} # of the members
serviceAccountName: "" # an existing account for the members. They need no rights, and the chart mounts no token

serviceMonitor: # lets the Prometheus operator scrape each pod
  # enabled: true
  labels: {}
  tokenSecret: "" # required with authSecret: its key "token" has a token with the action monitor
