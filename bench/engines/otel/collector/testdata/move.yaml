extensions:
  file_storage:
    directory: ${env:DIR}
  tidemark_storage:
    import_from: file_storage
    max_size: 10GiB
    fsync: true # this and the rest are left from file_storage
    timeout: 1s
    recreate: true
    compaction:
      on_start: true
service:
  extensions: [file_storage, tidemark_storage]
