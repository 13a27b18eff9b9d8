module github.com/holdfast-dev/holdfast/tools/protoc

go 1.27.0

tool (
	connectrpc.com/connect/v2/cmd/protoc-gen-connect-go
	github.com/planetscale/vtprotobuf/cmd/protoc-gen-go-vtproto
	google.golang.org/protobuf/cmd/protoc-gen-go
)

require (
	connectrpc.com/connect/v2 v2.2.1 // indirect
	github.com/planetscale/vtprotobuf v0.5.0 // indirect
	google.golang.org/protobuf v1.36.12 // indirect
)
