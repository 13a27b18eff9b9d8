package rpc

import (
	"bytes"
	"runtime"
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
	heap := func() int64 {
		var stats runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return int64(stats.HeapAlloc)
	}
	before, requests := heap(), make([]v1.AcquireRequest, 100)
	for i := range requests {
		if err := newTestProtoCodec().UnmarshalRead(t.Context(), bytes.NewBuffer(data), &requests[i]); err != nil || requests[i].GetName() != "a/b" {
			t.Fatal(err)
		}
	}
	if retained := heap() - before; retained > 50<<20 {
		t.Errorf("%d requests retain %d MiB", len(requests), retained>>20)
	}
	runtime.KeepAlive(requests)
}
