# The messages between runner and driver. They are made by `make java-driver` and not committed: nobody but the
# driver sees them.
version: v2
clean: true
managed:
  enabled: true
  override:
    - file_option: java_package
      value: dev.holdfast.driver.gen
    - file_option: java_multiple_files
      value: true
plugins:
  - protoc_builtin: java
    protoc_path: .bin/protoc-java
    out: conformance/drivers/java/src/gen/java
