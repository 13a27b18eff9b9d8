# Generates the driver protocol messages for `make generate`.
version: v2
clean: true
plugins:
  - local: sdk-ts/node_modules/.bin/protoc-gen-es
    out: conformance/drivers/ts/gen
    opt: [target=ts, import_extension=js]
