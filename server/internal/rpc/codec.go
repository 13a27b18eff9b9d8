package rpc

import (
	"context"
	"fmt"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/encoding/protowire"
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

func codecOptions(limiter *admission.Limiter) connect.HandlerOption {
	return connect.WithHandlerOptions(
		connect.WithCodec(newProtoCodec(limiter)),
		connect.WithCodec(newJSONCodec("json", limiter)),
		connect.WithCodec(newJSONCodec("json; charset=utf-8", limiter)),
	)
}

func newProtoCodec(limiter *admission.Limiter) *codec {
	return &codec{
		name:          "proto",
		marshalAppend: proto.MarshalOptions{}.MarshalAppend,
		unmarshal:     unmarshalProto,
		largeBytes:    largeProtoBytes,
		limiter:       limiter,
	}
}

func newJSONCodec(name string, limiter *admission.Limiter) *codec {
	return &codec{
		name:          name,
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

func (c *codec) Marshal(message any) ([]byte, error) { return c.MarshalAppend(nil, message) }

// MarshalAppend lets Connect encode into its pooled buffers.
func (c *codec) MarshalAppend(dst []byte, message any) ([]byte, error) {
	m, ok := message.(proto.Message)
	if !ok {
		return nil, fmt.Errorf("%T is not a protobuf message", message)
	}
	return c.marshalAppend(dst, m)
}

// Unmarshal decodes a request. It reports failures through decodeErrorField.
func (c *codec) Unmarshal(data []byte, message any) error {
	m, ok := message.(proto.Message)
	if !ok {
		return fmt.Errorf("%T is not a protobuf message", message)
	}
	if len(data) > c.largeBytes {
		if err := c.limiter.Acquire(context.Background(), len(data)); err != nil {
			return storeDecodeError(m, err)
		}
		defer c.limiter.Release()
	}
	if err := c.unmarshal(data, m); err != nil {
		return storeDecodeError(m, err)
	}
	return nil
}

// decodeErrorField is the unknown field in which the codec passes an error to
// decodeErrorInterceptor. Returning the error from Unmarshal does not work, because Connect would
// replace its code and drop its details. Clients cannot forge the field, since neither encoding
// retains unknown fields.
const decodeErrorField = protowire.MaxValidNumber

// storeDecodeError clears message and stores detail in its decodeErrorField.
func storeDecodeError(message proto.Message, detail *v1.Error) error {
	data, err := proto.Marshal(detail)
	if err != nil {
		return err
	}
	proto.Reset(message)
	field := protowire.AppendTag(nil, decodeErrorField, protowire.BytesType)
	message.ProtoReflect().SetUnknown(protowire.AppendBytes(field, data))
	return nil
}

// loadDecodeError returns the error that storeDecodeError stored in message, or nil.
func loadDecodeError(message any) error {
	m, ok := message.(proto.Message)
	if !ok {
		return nil
	}
	unknown := m.ProtoReflect().GetUnknown()
	number, _, n := protowire.ConsumeTag(unknown)
	if n < 0 || number != decodeErrorField {
		return nil
	}
	data, n := protowire.ConsumeBytes(unknown[n:])
	detail := &v1.Error{}
	if n < 0 || proto.Unmarshal(data, detail) != nil {
		return apierror.ToConnect(apierror.New(apierror.Internal))
	}
	return apierror.ToConnect(detail)
}
