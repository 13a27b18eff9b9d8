package restore

import (
	"bytes"
	"encoding/binary"
	"runtime"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/codec"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/encoding"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/state"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// Keeping all grant records until the end of a restore could double peak memory, and prevent a
// nearly full node from restarting.
func TestRestoreFreesConsumedRecords(t *testing.T) {
	const grants, size = 4000, 4000
	var data []byte
	for i := range grants {
		record := binary.AppendVarint([]byte{byte(encoding.RecordGrant)}, int64(i*7919%grants)) // shuffled IDs
		data = append(binary.AppendUvarint(data, size), append(record, make([]byte, size-len(record))...)...)
	}
	l := loader{st: state.New(lockcmd.DefaultTuning)}
	for record, err := range codec.ReadRecords(bytes.NewReader(append(data, 0))) {
		if err != nil || l.load(record) != nil {
			t.Fatal("cannot load record: ", err)
		}
	}
	heapBytes := func() uint64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return m.HeapAlloc
	}
	before, used := heapBytes(), 0
	for range l.grantsByID() {
		used++
		if used >= grants/2 {
			break
		}
	}
	if freed := int(before) - int(heapBytes()); freed < used*size*9/10 {
		t.Errorf("freed %d bytes after consuming %d", freed, used*size)
	}
	runtime.KeepAlive(&l)
}
