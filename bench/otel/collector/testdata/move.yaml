extensions:
  file_storage:
    directory: ${env:DIR}
  tidemark_storage:
    import_from: file_storage
service:
  extensions: [file_storage, tidemark_storage]
