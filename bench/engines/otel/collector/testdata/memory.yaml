exporters:
  otlp_http:
    sending_queue:
      storage: null
