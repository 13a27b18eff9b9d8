package directory

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"fmt"
	"io"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// maxTokenBytes bounds a decompressed list of API tokens. The list is compressed because a request is
// limited to 1 MiB.
const maxTokenBytes = 4 << 20

// tokenExport is the compressed list of the API tokens in an immutable AdmissionState.
type tokenExport struct {
	auth            *lockcmd.AdmissionState
	raw, compressed []byte
}

// exportTokens returns the compressed list, which the caller must not modify.
func (n *Node) exportTokens() []byte {
	cached := cmp.Or(n.tokens.Load(), &tokenExport{})
	export := *cached
	n.Local.View(func(t locktable.Table) {
		if export.auth != t.AdmissionState() {
			export.auth, export.raw = t.AdmissionState(), t.ExportTokens()
		}
	})
	if !bytes.Equal(export.raw, cached.raw) {
		var buf bytes.Buffer
		w := gzip.NewWriter(&buf)
		_, _ = w.Write(export.raw) // A bytes.Buffer does not fail.
		_ = w.Close()
		export.compressed = buf.Bytes()
	}
	n.tokens.Store(&export)
	return export.compressed
}

func decompress(data []byte) ([]byte, error) {
	r, err := gzip.NewReader(bytes.NewReader(data))
	if err != nil {
		return nil, err
	}
	out, err := io.ReadAll(io.LimitReader(r, maxTokenBytes+1))
	if len(out) > maxTokenBytes {
		return nil, fmt.Errorf("larger than %d bytes", maxTokenBytes)
	}
	return out, err
}
