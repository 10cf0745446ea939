# Use compose/compose.yaml. This file stays for the clusters that began with it. It mounts each secret as a
# single file, so its members see a replaced file only after a restart. CHANGELOG.md shows how to switch.
name: tidemark

x-member: &member
  build: {context: ../.., dockerfile: service/deploy/Dockerfile}
  command:
    - serve
    - --seeds=a=a:7070,b=b:7070,c=c:7070
    - --listen=:8080
    - --kafka-listen=:9092
    - --tls-cert=/run/secrets/cert
    - --tls-key=/run/secrets/key
    - --tokens=/run/secrets/tokens
    - --peer-listen=:7070
    - --peer-cert=/run/secrets/peer-cert
    - --peer-key=/run/secrets/peer-key
    - --peer-ca=/run/secrets/peer-ca
  restart: unless-stopped
  stop_grace_period: 30s
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

services:
  a:
    <<: *member
    environment: {TIDEMARK_NAME: a, TIDEMARK_ADVERTISE: "localhost:8080", TIDEMARK_KAFKA_ADVERTISE: "localhost:9092"}
    ports: ["127.0.0.1:8080:8080", "127.0.0.1:9092:9092"]
    volumes: ["a-data:/data"]
    secrets: [cert, key, tokens, peer-ca, {source: a-cert, target: peer-cert}, {source: a-key, target: peer-key}]
  b:
    <<: *member
    environment: {TIDEMARK_NAME: b, TIDEMARK_ADVERTISE: "localhost:8081", TIDEMARK_KAFKA_ADVERTISE: "localhost:9093"}
    ports: ["127.0.0.1:8081:8080", "127.0.0.1:9093:9092"]
    volumes: ["b-data:/data"]
    secrets: [cert, key, tokens, peer-ca, {source: b-cert, target: peer-cert}, {source: b-key, target: peer-key}]
  c:
    <<: *member
    environment: {TIDEMARK_NAME: c, TIDEMARK_ADVERTISE: "localhost:8082", TIDEMARK_KAFKA_ADVERTISE: "localhost:9094"}
    ports: ["127.0.0.1:8082:8080", "127.0.0.1:9094:9092"]
    volumes: ["c-data:/data"]
    secrets: [cert, key, tokens, peer-ca, {source: c-cert, target: peer-cert}, {source: c-key, target: peer-key}]

volumes: {a-data: {}, b-data: {}, c-data: {}}

secrets:
  cert: {file: tidemark-certs/server.pem}
  key: {file: tidemark-certs/server-key.pem}
  tokens: {file: tidemark-certs/tokens}
  peer-ca: {file: tidemark-certs/peer-ca.pem}
  a-cert: {file: tidemark-certs/peer-a-cert.pem}
  a-key: {file: tidemark-certs/peer-a-key.pem}
  b-cert: {file: tidemark-certs/peer-b-cert.pem}
  b-key: {file: tidemark-certs/peer-b-key.pem}
  c-cert: {file: tidemark-certs/peer-c-cert.pem}
  c-key: {file: tidemark-certs/peer-c-key.pem}
