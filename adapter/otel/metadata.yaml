display_name: Tidemark Storage Extension
type: tidemark_storage
description: Keeps persistent queues and checkpoints in write-ahead logs.

status:
  class: extension
  stability:
    alpha: [extension]

attributes:
  client:
    description: The kind and id of the component, and the name of its storage.
    type: string
  file:
    description: The path of a segment.
    type: string
  remedy:
    description: What the operator must do.
    type: string

telemetry:
  metrics:
    tidemark_storage_damaged:
      enabled: true
      stability: alpha
      description: Upper bound of the values that were lost to damage.
      unit: "{value}"
      attributes: [client]
      sum: {value_type: int, monotonic: true, async: true}
    tidemark_storage_refused:
      enabled: true
      stability: alpha
      description: Batches that exceeded max_size, or that could not be written.
      unit: "{batch}"
      attributes: [client]
      sum: {value_type: int, monotonic: true, async: true}
    tidemark_storage_size:
      enabled: true
      stability: alpha
      description: Bytes of the stored keys and values, as max_size counts them.
      unit: "By"
      attributes: [client]
      gauge: {value_type: int, async: true}
    tidemark_storage_syncs:
      enabled: true
      stability: alpha
      description: Syncs of the log's segments.
      unit: "{sync}"
      attributes: [client]
      sum: {value_type: int, monotonic: true, async: true}
    tidemark_storage_unreadable:
      enabled: true
      stability: alpha
      description: Upper bound of the stored values that cannot be read. They keep all newer files on the disk.
      unit: "{value}"
      attributes: [client, file, remedy]
      gauge: {value_type: int, async: true}
    tidemark_storage_written:
      enabled: true
      stability: alpha
      description: Bytes written to the log's segments.
      unit: "By"
      attributes: [client]
      sum: {value_type: int, monotonic: true, async: true}
