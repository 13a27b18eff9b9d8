package snapshot

import (
	"bytes"
	"encoding/binary"
	"io"
	"math/rand/v2"
	"testing"
	"testing/iotest"

	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
)

func encodeFrames(t *testing.T, content []byte) []byte {
	t.Helper()
	var out bytes.Buffer
	w, err := NewWriter(&out, Header{Index: 17, Hash: 99})
	if err == nil {
		_, err = io.Copy(w, iotest.OneByteReader(bytes.NewReader(content)))
	}
	if err == nil {
		err = w.Finish()
	}
	if err != nil {
		t.Fatal(err)
	}
	return out.Bytes()
}

func readFrames(b []byte) (Header, []byte, error) {
	r, err := newFrameReader(bytes.NewReader(b))
	if err != nil {
		return Header{}, nil, err
	}
	content, err := io.ReadAll(r)
	return r.header, content, err
}

func TestFramesRoundTrip(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for _, size := range []int{0, 1, maxFrameSize - 1, maxFrameSize, maxFrameSize + 1, 3*maxFrameSize + 7} {
		content := make([]byte, size)
		for i := range content {
			content[i] = byte(random.Uint32())
		}
		info, got, err := readFrames(encodeFrames(t, content))
		if err != nil || !bytes.Equal(got, content) || info != (Header{17, 99}) {
			t.Errorf("%d bytes: got %d, %+v, %v", size, len(got), info, err)
		}
	}
}

func TestFrameReaderDetectsCorruption(t *testing.T) {
	good := encodeFrames(t, []byte("encoded lock table"))
	for bit := range len(good) * 8 {
		bad := bytes.Clone(good)
		bad[bit/8] ^= 1 << (bit % 8)
		if _, _, err := readFrames(bad); !datadir.IsClassified(err) {
			t.Fatalf("bit %d: %v", bit, err)
		}
	}
	for n := range good {
		if _, _, err := readFrames(good[:n]); !datadir.IsCorruption(err) {
			t.Fatalf("truncated to %d bytes: %v", n, err)
		}
	}
	if _, _, err := readFrames(append(bytes.Clone(good), 0)); !datadir.IsCorruption(err) {
		t.Error("trailing byte was not detected")
	}
	if _, _, err := readFrames(binary.BigEndian.AppendUint32(good[:headerSize+4], 1<<31)); !datadir.IsCorruption(err) {
		t.Error("oversized frame was not detected")
	}
}
