package rpc

import (
	"bytes"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/admission"
)

func newTestProtoCodec() *codec {
	return newProtoCodec(admission.NewLimiter(admission.NewBudget(0), "large requests"))
}

// HF-10.6: a blocking call is budgeted at 24 KiB, so it must not retain a request padded to 1 MiB.
func TestCodecDoesNotRetainUnknownFields(t *testing.T) {
	data, err := proto.Marshal(&v1.AcquireRequest{Name: "a/b"})
	if err != nil {
		t.Fatal(err)
	}
	data = protowire.AppendBytes(protowire.AppendTag(data, 1000, protowire.BytesType), make([]byte, 1<<20))
	var request v1.AcquireRequest
	if err := newTestProtoCodec().UnmarshalRead(t.Context(), bytes.NewBuffer(data), &request); err != nil {
		t.Fatal(err)
	}
	clear(data) // a field that still pointed into the buffer would change
	if unknown := request.ProtoReflect().GetUnknown(); request.GetName() != "a/b" || len(unknown) > 0 {
		t.Errorf("got the name %q and %d bytes of unknown fields, want a/b and none", request.GetName(), len(unknown))
	}
}
