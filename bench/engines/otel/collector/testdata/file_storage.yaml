extensions:
  file_storage:
    directory: ${env:DIR}
    fsync: true
exporters:
  otlp_http:
    sending_queue:
      storage: file_storage
service:
  extensions: [file_storage]
