# Generates the OpenAPI document for the public JSON API. Run by `make generate`.
version: v2
clean: true
inputs:
  - directory: proto
    paths: [proto/holdfast/v1]
plugins:
  - local: .bin/protoc-gen-connect-openapi
    out: docs/reference/openapi
    strategy: all
    opt:
      - path=holdfast.v1.yaml
      - base=proto/openapi.base.yaml
      - content-types=json
      - services=holdfast.v1.*
      - features=connectrpc
      - short-service-tags
      - short-operation-ids
      - trim-unused-types
