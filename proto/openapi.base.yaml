openapi: 3.1.0
info:
  title: Holdfast
  version: v1
  description: |
    The JSON face of the Holdfast lock service: every call is a POST with a JSON body, for curl and
    for programs without an SDK. The same port speaks Connect with protobuf, gRPC and gRPC-Web. The
    two streams (SessionService.Events, LockService.WatchLocks) are not described here; docs/guides/http-api.md
    shows them. Fields may be written in lowerCamelCase or as in the proto files, unknown fields are
    refused, durations are written "30s", 64-bit numbers are strings. Errors: docs/reference/errors.md.
  license:
    name: Apache-2.0
    identifier: Apache-2.0
servers:
  - url: http://127.0.0.1:7480
    description: a node started with "make run"
