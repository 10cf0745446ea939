extensions:
  tidemark_storage:
    max_size: ${env:UNSET}
