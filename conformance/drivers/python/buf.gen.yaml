version: v2
clean: true
plugins:
  - local: sdk-python/.venv/bin/protoc-gen-py
    out: conformance/drivers/python/gen
