receivers:
  file_log:
    storage: file_storage
