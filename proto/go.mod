module github.com/holdfast-dev/holdfast/proto

go 1.27.0

require (
	connectrpc.com/connect/v2 v2.2.1
	google.golang.org/protobuf v1.36.12
)
