exporters:
  otlp_http:
    sending_queue:
      queue_size: 100
