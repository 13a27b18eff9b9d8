version: v2
clean: true
inputs:
  - directory: proto
plugins:
  - local: .bin/protoc-gen-go
    out: proto/gen/go
    opt: paths=source_relative
  - local: .bin/protoc-gen-connect-go
    out: proto/gen/go
    opt: paths=source_relative
  # Faster marshaling for the Raft log, which every node decodes. vtprotobuf stays at v0.5.0, whose
  # output needs no runtime library: the Go SDK also depends on the proto module.
  - local: .bin/protoc-gen-go-vtproto
    out: proto/gen/go
    types:
      - holdfast.log.v1
    opt:
      - paths=source_relative
      - features=marshal+unmarshal+size
