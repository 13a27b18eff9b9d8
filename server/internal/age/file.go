package age

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/fsutil"
)

const (
	formatVersion = 1
	// saveInterval is the most running time that a crash can lose.
	saveInterval = time.Minute
)

// stored is the first line of a stored Ledger or Set. The second is its CRC-32.
type stored struct {
	Version int                      `json:"version"`
	Now     time.Duration            `json:"now_ns"`
	Marks   []mark                   `json:"marks,omitempty"`
	Keys    map[string]time.Duration `json:"keys,omitempty"`
}

func encode(s stored) []byte {
	data, _ := json.Marshal(s) // integers and strings always encode
	return fmt.Appendf(data, "\n%08x\n", crc32.ChecksumIEEE(data))
}

func decode(data []byte) (s stored, err error) {
	text, checksum, _ := bytes.Cut(data, []byte("\n"))
	if string(checksum) != fmt.Sprintf("%08x\n", crc32.ChecksumIEEE(text)) || json.Unmarshal(text, &s) != nil {
		return stored{}, errors.New("the age ledger is damaged")
	}
	if s.Version != formatVersion {
		return stored{}, fmt.Errorf("the age ledger has format version %d, but this program reads version %d", s.Version, formatVersion)
	}
	return s, nil
}

// File is a ledger that is saved every minute, and by Close.
type File struct {
	*Ledger
	*saver
}

// Open continues the ledger at path, or starts an empty one. With an empty path, it is kept only in memory.
func Open(path string, logger *slog.Logger) *File {
	s := load(path, logger)
	l := &Ledger{started: time.Now().Add(-s.Now), marks: s.Marks}
	return &File{l, startSaver(path, logger, l)}
}

// Losing a file only makes ages start again, so load and Save log their errors instead of returning them.
func load(path string, logger *slog.Logger) (s stored) {
	data, err := os.ReadFile(path)
	if err == nil {
		s, err = decode(data)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		logger.Warn("cannot read the ages of records, so they start again", "file", path, "error", err)
	}
	return s
}

type content interface {
	IsEmpty() bool
	Encode() []byte
}

type saver struct {
	path    string
	logger  *slog.Logger
	content content
	stop    context.CancelFunc
	stopped chan struct{}
	mu      sync.Mutex // serializes writes of the file
}

func startSaver(path string, logger *slog.Logger, c content) *saver {
	ctx, stop := context.WithCancel(context.Background())
	s := &saver{path: path, logger: logger, content: c, stop: stop, stopped: make(chan struct{})}
	go func() {
		defer close(s.stopped)
		defer s.Save()
		for {
			select {
			case <-ctx.Done():
				return
			case <-time.After(saveInterval):
				s.Save()
			}
		}
	}()
	return s
}

// Save writes the file now, unless nothing has been observed. It creates the file's directory, but not its parents.
func (s *saver) Save() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.path == "" || s.content.IsEmpty() {
		return
	}
	dir := filepath.Dir(s.path)
	err := os.Mkdir(dir, 0o700)
	if err == nil || errors.Is(err, fs.ErrExist) {
		err = fsutil.WriteFileAtomic(dir, filepath.Base(s.path), s.content.Encode())
	}
	if err != nil {
		s.logger.Warn("cannot save the ages of records", "file", s.path, "error", err)
	}
}

// Close saves the file for the last time. It may be called more than once.
func (s *saver) Close() {
	s.stop()
	<-s.stopped
}
