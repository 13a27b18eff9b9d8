version: v2
clean: true
plugins:
  - local: sdk-ts/node_modules/.bin/protoc-gen-es
    out: server/console/src/gen
    opt:
      - target=ts
      # These files are generated only for the TypeScript SDK. tsconfig.json defines the alias.
      - rewrite_imports=./holdfast/v1/lock_pb.js:@sdk-gen
      - rewrite_imports=./holdfast/v1/session_pb.js:@sdk-gen
      - rewrite_imports=./holdfast/v1/types_pb.js:@sdk-gen
