# The messages between runner and driver. They are made by `make ts-driver` and not committed: nobody but the
# driver sees them.
version: v2
clean: true
plugins:
  - local: sdk-ts/node_modules/.bin/protoc-gen-es
    out: conformance/drivers/ts/gen
    opt: [target=ts, import_extension=js]
