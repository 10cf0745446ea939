apiVersion: v2
name: tidemark
description: A replicated commit log for gRPC, HTTP and Kafka clients
home: https://github.com/tidemark/tidemark
version: 0.2.0
