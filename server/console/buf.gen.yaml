version: v2
clean: true
plugins:
  - local: sdk-ts/node_modules/.bin/protoc-gen-es
    out: server/console/src/gen
    opt: [target=ts]
