# Three members on one machine, with TLS and tokens. docs/cluster/deploy.md makes the secrets.
name: tidemark

x-member: &member
  build: {context: ../../.., dockerfile: service/deploy/Dockerfile}
  command:
    - serve
    - --seeds=a=a:7070,b=b:7070,c=c:7070
    - --listen=:8080
    - --kafka-listen=:9092
    - --tls-cert=/etc/tidemark/server.pem
    - --tls-key=/etc/tidemark/server-key.pem
    - --tokens=/etc/tidemark/tokens
    - --peer-listen=:7070
    - --peer-ca=/etc/tidemark/peer-ca.pem
  restart: unless-stopped
  stop_grace_period: 30s
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

# A directory, since the mount of a single file would miss its replacement.
x-secrets: &secrets
  type: bind
  source: ./tidemark-certs/members
  target: /etc/tidemark
  read_only: true
  bind: {create_host_path: false}

services:
  a:
    <<: *member
    environment:
      TIDEMARK_NAME: a
      TIDEMARK_ADVERTISE: "localhost:8080"
      TIDEMARK_KAFKA_ADVERTISE: "localhost:9092"
      TIDEMARK_PEER_CERT: /etc/tidemark/peer-a-cert.pem
      TIDEMARK_PEER_KEY: /etc/tidemark/peer-a-key.pem
    ports: ["127.0.0.1:8080:8080", "127.0.0.1:9092:9092"]
    volumes: ["a-data:/data", *secrets]
  b:
    <<: *member
    environment:
      TIDEMARK_NAME: b
      TIDEMARK_ADVERTISE: "localhost:8081"
      TIDEMARK_KAFKA_ADVERTISE: "localhost:9093"
      TIDEMARK_PEER_CERT: /etc/tidemark/peer-b-cert.pem
      TIDEMARK_PEER_KEY: /etc/tidemark/peer-b-key.pem
    ports: ["127.0.0.1:8081:8080", "127.0.0.1:9093:9092"]
    volumes: ["b-data:/data", *secrets]
  c:
    <<: *member
    environment:
      TIDEMARK_NAME: c
      TIDEMARK_ADVERTISE: "localhost:8082"
      TIDEMARK_KAFKA_ADVERTISE: "localhost:9094"
      TIDEMARK_PEER_CERT: /etc/tidemark/peer-c-cert.pem
      TIDEMARK_PEER_KEY: /etc/tidemark/peer-c-key.pem
    ports: ["127.0.0.1:8082:8080", "127.0.0.1:9094:9092"]
    volumes: ["c-data:/data", *secrets]

volumes: {a-data: {}, b-data: {}, c-data: {}}
