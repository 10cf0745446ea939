extensions:
  tidemark_storage:
    directory: ${env:DIR}
receivers:
  otlp:
    protocols:
      http:
        endpoint: 127.0.0.1:0
exporters:
  otlp_http:
    endpoint: ${env:BACKEND}
    compression: none
    retry_on_failure:
      initial_interval: 500ms
      max_interval: 1s
    sending_queue:
      num_consumers: 50 # a start has this many items to queue again, which gives a kill time to hit it
service:
  telemetry:
    metrics:
      readers:
        - periodic:
            interval: 500
            exporter:
              otlp:
                protocol: http/protobuf
                endpoint: ${env:BACKEND}/v1/metrics
