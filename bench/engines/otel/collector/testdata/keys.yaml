extensions:
  tidemark_storage:
    encryption:
      key_file: ${env:DIR}/keys
