package rpc

import (
	"cmp"
	"context"
	"net/http"

	"connectrpc.com/connect/v2"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
	"github.com/holdfast-dev/holdfast/server/internal/telemetry/tracing"
)

// tracingInterceptor records the spans of unary RPCs. Streams last for hours and are not traced.
func tracingInterceptor(tracer *tracing.Tracer) connect.ServerInterceptor {
	return func(next connect.ServerFunc) connect.ServerFunc {
		if tracer == nil {
			return next
		}
		return func(ctx context.Context, spec connect.Spec, stream connect.ServerStream) error {
			if spec.StreamType != connect.StreamTypeUnary {
				return next(ctx, spec, stream)
			}
			var operations []*v1.Operation
			if spec.Procedure == holdfastv1connect.LockServiceExecuteProcedure {
				batch := receiveBatch(stream)
				stream, operations = batch, batch.request.GetOperations()
			}
			ctx, traced := tracer.StartRequest(ctx, spec.Procedure, traceHeaders(ctx), operations)
			if traced == nil {
				return next(ctx, spec, stream)
			}
			call := &unaryCall{ServerStream: stream}
			err := next(ctx, spec, call)
			if err == nil {
				results, _ := call.response.(*v1.ExecuteResponse)
				traced.End(results.GetResults(), nil)
			} else {
				traced.End(nil, cmp.Or(apierror.Detail(err), &v1.Error{}))
			}
			return call.finish(err)
		}
	}
}

func traceHeaders(ctx context.Context) http.Header {
	info, _ := connect.CallInfoForServerContext(ctx)
	return http.Header{"Traceparent": info.RequestHeader().Values("Traceparent"), "Tracestate": info.RequestHeader().Values("Tracestate")}
}

// receivedBatch is the stream of an Execute call whose request was read ahead, because the handler's
// context depends on the trace contexts of its operations.
type receivedBatch struct {
	connect.ServerStream
	request *v1.ExecuteRequest // nil if err is set
	err     error
}

func receiveBatch(stream connect.ServerStream) *receivedBatch {
	request := new(v1.ExecuteRequest)
	if err := stream.Receive(request); err != nil {
		return &receivedBatch{ServerStream: stream, err: err}
	}
	return &receivedBatch{ServerStream: stream, request: request}
}

// Receive makes a shallow copy of the request.
func (b *receivedBatch) Receive(message any) error {
	if b.err != nil {
		return b.err
	}
	dst := message.(proto.Message).ProtoReflect()
	b.request.ProtoReflect().Range(func(field protoreflect.FieldDescriptor, value protoreflect.Value) bool {
		dst.Set(field, value)
		return true
	})
	return nil
}
