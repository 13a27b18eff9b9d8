openapi: 3.1.0
info:
  title: Holdfast
  version: v1
  description: |
    The HTTP/JSON API of the Holdfast lock service, for curl and for programs that do not use an SDK.
    Every call is a POST with a JSON body. The same port also serves Connect with binary protobuf,
    gRPC and gRPC-Web.

    Requests may use lowerCamelCase or snake_case field names. Unknown fields are rejected. Durations
    are strings such as "30s", and 64-bit integers are encoded as strings.

    See docs/guides/http-api.md for the event streams (SessionService.Events and
    LockService.WatchLocks), and docs/reference/errors.md for errors. This document omits all
    streaming methods, including BackupService.SaveBackup.
    References such as HF-4.5 are clauses of docs/reference/semantics.md.
  license:
    name: Apache-2.0
    identifier: Apache-2.0
servers:
  - url: http://127.0.0.1:7480
    description: A local node started with "make run"
security:
  - bearerToken: []
  - clientCertificate: []
  - {} # a node without authentication
components:
  securitySchemes:
    bearerToken:
      type: http
      scheme: bearer
      description: An API token, the admin token or a JWT. See docs/guides/access-control.md.
    clientCertificate:
      type: mutualTLS
      description: A client certificate. It is ignored if the request has a bearer token.
