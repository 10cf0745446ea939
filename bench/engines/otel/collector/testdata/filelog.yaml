receivers:
  file_log:
    include: ["${env:DIR}/input.log"]
    start_at: beginning
    storage: tidemark_storage
service:
  pipelines:
    logs:
      receivers: [file_log]
      exporters: [otlp_http]
