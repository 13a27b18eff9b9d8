package otlp

// The generated types of the collector's service are in a package that imports grpc-go. The request has
// the same encoding as TracesData, and this file decodes the three fields that matter in responses.

import (
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"connectrpc.com/connect"
	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
)

const (
	protobufType = "application/x-protobuf"
	jsonType     = "application/json"
)

// marshal encodes an export request. With asJSON, it overwrites the IDs in data.
func marshal(data *tracepb.TracesData, asJSON bool) ([]byte, error) {
	if !asJSON {
		return proto.Marshal(data)
	}
	for _, resource := range data.GetResourceSpans() {
		for _, scope := range resource.GetScopeSpans() {
			for _, s := range scope.GetSpans() {
				s.TraceId, s.SpanId, s.ParentSpanId = hexID(s.GetTraceId()), hexID(s.GetSpanId()), hexID(s.GetParentSpanId())
				for _, link := range s.GetLinks() {
					link.TraceId, link.SpanId = hexID(link.GetTraceId()), hexID(link.GetSpanId())
				}
			}
		}
	}
	return protojson.MarshalOptions{UseEnumNumbers: true}.Marshal(data)
}

// hexID returns the bytes whose base64 encoding is id in hexadecimal. OTLP requires hexadecimal IDs in
// JSON, but protojson writes base64. Any 16 or 32 hexadecimal digits are valid base64.
func hexID(id []byte) []byte {
	decoded, _ := base64.StdEncoding.DecodeString(hex.EncodeToString(id))
	return decoded
}

// field returns the encoded value of a field in a protobuf message, or nil.
func field(message []byte, number protowire.Number) []byte {
	for len(message) > 0 {
		found, _, size := protowire.ConsumeField(message)
		if size < 0 {
			break
		}
		if found == number {
			_, _, tagSize := protowire.ConsumeTag(message)
			return message[tagSize:size]
		}
		message = message[size:]
	}
	return nil
}

// partialSuccess returns an error if an ExportTraceServiceResponse reports rejected spans or a warning.
func partialSuccess(response []byte) error {
	partial, _ := protowire.ConsumeBytes(field(response, 1))
	rejected, _ := protowire.ConsumeVarint(field(partial, 1))
	message, _ := protowire.ConsumeString(field(partial, 2))
	return rejection(int64(rejected), message)
}

func httpPartialSuccess(contentType string, response []byte) error {
	switch contentType {
	case protobufType:
		return partialSuccess(response)
	case jsonType:
		var r struct {
			PartialSuccess struct {
				RejectedSpans json.Number
				ErrorMessage  string
			}
		}
		_ = json.Unmarshal(response, &r) // any other body reports nothing
		rejected, _ := r.PartialSuccess.RejectedSpans.Int64()
		return rejection(rejected, r.PartialSuccess.ErrorMessage)
	}
	return nil
}

func rejection(spans int64, message string) error {
	if spans == 0 && message == "" {
		return nil
	}
	return fmt.Errorf("the collector rejected %d spans: %s", spans, message)
}

// retryInfo returns the delay from a gRPC error's google.rpc.RetryInfo.
func retryInfo(err error) (delay time.Duration, found bool) {
	status, ok := errors.AsType[*connect.Error](err)
	if !ok {
		return 0, false
	}
	for _, detail := range status.Details() {
		var d durationpb.Duration
		encoded, _ := protowire.ConsumeBytes(field(detail.Bytes(), 1))
		if detail.Type() == "google.rpc.RetryInfo" && proto.Unmarshal(encoded, &d) == nil {
			return d.AsDuration(), true
		}
	}
	return 0, false
}
