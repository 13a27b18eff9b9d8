module github.com/holdfast-dev/holdfast/sdk-go/gocronlock

go 1.27.0

replace (
	github.com/holdfast-dev/holdfast/proto => ../../proto
	github.com/holdfast-dev/holdfast/sdk-go => ../
)

require (
	github.com/go-co-op/gocron/v2 v2.23.2
	github.com/google/uuid v1.6.0
	github.com/holdfast-dev/holdfast/sdk-go v0.0.0-20270110012835-6ae5b8b8d357
	github.com/jonboulle/clockwork v0.5.0
)

require (
	connectrpc.com/connect/v2 v2.2.1 // indirect
	github.com/cespare/xxhash/v2 v2.3.0 // indirect
	github.com/coder/websocket v1.8.15 // indirect
	github.com/go-logr/logr v1.4.4 // indirect
	github.com/go-logr/stdr v1.2.2 // indirect
	github.com/holdfast-dev/holdfast/proto v0.0.0-20270110012835-6ae5b8b8d357 // indirect
	github.com/robfig/cron/v3 v3.0.1 // indirect
	github.com/sony/gobreaker/v2 v2.4.0 // indirect
	go.opentelemetry.io/auto/sdk v1.2.2 // indirect
	go.opentelemetry.io/otel v1.48.0 // indirect
	go.opentelemetry.io/otel/log v1.48.0 // indirect
	go.opentelemetry.io/otel/metric v1.48.0 // indirect
	go.opentelemetry.io/otel/trace v1.48.0 // indirect
	golang.org/x/sys v0.51.0 // indirect
	golang.org/x/text v0.45.0 // indirect
	google.golang.org/protobuf v1.36.12 // indirect
)
