exporters:
  otlp_http:
    sending_queue:
      num_consumers: 1
