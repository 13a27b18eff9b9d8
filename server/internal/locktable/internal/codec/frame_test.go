package codec

import (
	"bytes"
	"encoding/binary"
	"slices"
	"strings"
	"testing"
)

func readAll(data []byte) (records []string, err error) {
	for record, err := range ReadRecords(bytes.NewReader(data)) {
		if err != nil {
			return nil, err
		}
		records = append(records, record)
	}
	return records, nil
}

// The sizes cover length prefixes of one to four bytes, and enough small records to fill several buffers.
func TestRecordsRoundTrip(t *testing.T) {
	var want []string
	var data []byte
	for i, size := range append(slices.Repeat([]int{100}, 2000), 1, 127, 128, 512, 1<<14, 1<<21, 1) {
		want = append(want, strings.Repeat(string(rune('a'+i%26)), size))
		data = AppendRecord(data, func(to []byte) []byte { return append(to, want[i]...) })
	}
	if got, err := readAll(AppendEnd(data)); err != nil || !slices.Equal(got, want) {
		t.Errorf("got %d records and the error %v, want the %d that were written", len(got), err, len(want))
	}
}

func TestReadRecordsRejectsMalformedInput(t *testing.T) {
	const valid = "\x02ab\x01c\x00"
	for size := range len(valid) {
		if records, err := readAll([]byte(valid[:size])); err == nil {
			t.Errorf("the first %d bytes yielded %q and no error", size, records)
		}
	}
	if _, err := readAll(binary.AppendUvarint(nil, maxRecordSize+1)); err == nil || !strings.Contains(err.Error(), "too large") {
		t.Errorf("got the error %v for an oversized record", err)
	}
}
