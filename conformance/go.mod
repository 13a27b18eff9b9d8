module github.com/holdfast-dev/holdfast/conformance

go 1.27.0

// There is no Go in these, and their builds remove directories while ./... may be looked through.
ignore (
	./drivers/java
	./drivers/python
	./drivers/ts
)

replace (
	github.com/holdfast-dev/holdfast/proto => ../proto
	github.com/holdfast-dev/holdfast/sdk-go => ../sdk-go
)

require (
	connectrpc.com/connect/v2 v2.2.1
	github.com/anishathalye/porcupine v1.3.1
	github.com/holdfast-dev/holdfast/proto v0.0.0
	github.com/holdfast-dev/holdfast/sdk-go v0.0.0
	go.yaml.in/yaml/v3 v3.0.6
	golang.org/x/net v0.65.0
	golang.org/x/sys v0.51.0
	google.golang.org/protobuf v1.36.12
)

require (
	github.com/cespare/xxhash/v2 v2.3.0 // indirect
	github.com/coder/websocket v1.8.15 // indirect
	github.com/go-logr/logr v1.4.4 // indirect
	github.com/go-logr/stdr v1.2.2 // indirect
	github.com/sony/gobreaker/v2 v2.4.0 // indirect
	go.opentelemetry.io/auto/sdk v1.2.2 // indirect
	go.opentelemetry.io/otel v1.48.0 // indirect
	go.opentelemetry.io/otel/log v1.48.0 // indirect
	go.opentelemetry.io/otel/metric v1.48.0 // indirect
	go.opentelemetry.io/otel/trace v1.48.0 // indirect
	golang.org/x/text v0.45.0 // indirect
)
