package rpc

import (
	"runtime"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

// HF-10.6 A call that waits is counted as 24 KiB, and its name kept all of a request that was filled up to a megabyte.
func TestARequestThatMayWaitKeepsNoPadding(t *testing.T) {
	s, _ := showing(0, nil)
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
	before, waiting := heap(), make([]v1.AcquireRequest, 100)
	for i := range waiting {
		if err := (protoCodec{decodes: s.decodes}).Unmarshal(data, &waiting[i]); err != nil || waiting[i].GetName() != "a/b" {
			t.Fatal(err)
		}
	}
	if kept := heap() - before; kept > 50<<20 {
		t.Errorf("%d requests keep %d MiB", len(waiting), kept>>20)
	}
	runtime.KeepAlive(waiting)
}
