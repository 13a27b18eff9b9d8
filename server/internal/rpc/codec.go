package rpc

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"

	"connectrpc.com/connect/v2"
	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/admission"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/jsoncodec"
)

// Requests above these sizes are decoded under a limiter, because a hostile message can expand to
// 50 times its encoded size (HF-10.6). SDK batches are almost always smaller.
const (
	largeJSONBytes  = 16 << 10
	largeProtoBytes = 64 << 10
)

// codec is a connect.Codec that adds admission control and API errors to the standard protobuf
// encodings.
type codec struct {
	name          string
	marshalAppend func([]byte, proto.Message) ([]byte, error)
	unmarshal     func([]byte, proto.Message) *v1.Error
	largeBytes    int // size above which decoding needs a permit from limiter
	limiter       *admission.Limiter
}

func newProtoCodec(limiter *admission.Limiter) *codec {
	return &codec{
		name:          connect.CodecNameProto,
		marshalAppend: proto.MarshalOptions{}.MarshalAppend,
		unmarshal:     unmarshalProto,
		largeBytes:    largeProtoBytes,
		limiter:       limiter,
	}
}

func newJSONCodec(limiter *admission.Limiter) *codec {
	return &codec{
		name:          connect.CodecNameJSON,
		marshalAppend: jsoncodec.MarshalAppend,
		unmarshal:     jsoncodec.Unmarshal,
		largeBytes:    largeJSONBytes,
		limiter:       limiter,
	}
}

// unmarshalProto decodes binary protobuf. Unknown fields are accepted, so clients may be newer than
// the server, but they are discarded, so a blocking call cannot pin memory with padding.
func unmarshalProto(data []byte, m proto.Message) *v1.Error {
	if (proto.UnmarshalOptions{DiscardUnknown: true}).Unmarshal(data, m) == nil {
		return nil
	}
	return apierror.WithHint(apierror.Invalid("body", "not a valid "+string(proto.MessageName(m)), ""),
		"check the message type, and that all strings are valid UTF-8")
}

func (c *codec) Name() string { return c.name }

func (c *codec) MarshalWrite(_ context.Context, dst io.Writer, message any) error {
	m, ok := message.(proto.Message)
	if !ok {
		return fmt.Errorf("%T is not a protobuf message", message)
	}
	var spare []byte
	if buffer, ok := dst.(interface{ AvailableBuffer() []byte }); ok { // one of Connect's pooled buffers
		spare = buffer.AvailableBuffer()
	}
	data, err := c.marshalAppend(spare, m)
	if err == nil {
		_, err = dst.Write(data)
	}
	return err
}

// UnmarshalRead decodes a request. It rejects one with a decodeError.
func (c *codec) UnmarshalRead(ctx context.Context, src io.Reader, message any) error {
	m, ok := message.(proto.Message)
	if !ok {
		return fmt.Errorf("%T is not a protobuf message", message)
	}
	data, err := readAll(src)
	if err != nil {
		return err
	}
	if len(data) > c.largeBytes {
		if err := c.limiter.Acquire(context.WithoutCancel(ctx), len(data)); err != nil {
			return decodeError{err}
		}
		defer c.limiter.Release()
	}
	if err := c.unmarshal(data, m); err != nil {
		return decodeError{err}
	}
	return nil
}

// readAll is io.ReadAll, but does not copy a message that Connect has already buffered.
func readAll(src io.Reader) ([]byte, error) {
	if buffer, ok := src.(*bytes.Buffer); ok {
		return buffer.Next(buffer.Len()), nil
	}
	return io.ReadAll(src)
}

// decodeError is the codec's reason to reject a request.
type decodeError struct{ detail *v1.Error }

func (e decodeError) Error() string { return e.detail.GetMessage() }

// decodeErrorInterceptor returns the API error of a request that the codec has rejected. Connect
// keeps that error only as the cause of its own, which has a fixed code and no details.
func decodeErrorInterceptor(next connect.ServerFunc) connect.ServerFunc {
	return func(ctx context.Context, spec connect.Spec, stream connect.ServerStream) error {
		err := next(ctx, spec, stream)
		if rejected, ok := errors.AsType[decodeError](err); ok {
			return apierror.ToConnect(rejected.detail)
		}
		return err
	}
}
