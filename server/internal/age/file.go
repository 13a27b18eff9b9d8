package age

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/fsutil"
)

// saveInterval is the most running time that a crash can lose.
const saveInterval = time.Minute

// File is a ledger that is saved in a file every minute, and by Close. Losing the file only delays
// retention, so errors are logged and not returned.
type File struct {
	*Ledger
	stop    context.CancelFunc
	stopped chan struct{}
}

// Open continues the ledger at path, or starts an empty one.
func Open(path string, logger *slog.Logger) *File {
	ctx, stop := context.WithCancel(context.Background())
	f := &File{stop: stop, stopped: make(chan struct{})}
	data, err := os.ReadFile(path)
	if err == nil {
		f.Ledger, err = Decode(data)
	}
	if err != nil {
		f.Ledger = New()
		if !errors.Is(err, fs.ErrNotExist) {
			logger.Warn("cannot read the ages of records, so their retention starts again", "file", path, "error", err)
		}
	}
	go func() {
		defer close(f.stopped)
		defer f.save(path, logger)
		for {
			select {
			case <-ctx.Done():
				return
			case <-time.After(saveInterval):
				f.save(path, logger)
			}
		}
	}()
	return f
}

func (f *File) save(path string, logger *slog.Logger) {
	if f.IsEmpty() {
		return
	}
	if err := fsutil.WriteFileAtomic(filepath.Dir(path), filepath.Base(path), f.Encode()); err != nil {
		logger.Warn("cannot save the ages of records", "file", path, "error", err)
	}
}

// Close saves the ledger. It may be called more than once.
func (f *File) Close() {
	f.stop()
	<-f.stopped
}
