package audit

import (
	"cmp"
	"crypto/ed25519"
	"log/slog"
	"os"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/journal/activity"
	"github.com/holdfast-dev/holdfast/server/internal/wallclock"
)

// Default retention limits of each category.
const (
	DefaultMaxBytes = 1 << 30
	DefaultMaxAge   = 365 * 24 * time.Hour
)

const (
	// flushInterval is the longest that a record is buffered, and the delay between retries.
	flushInterval = time.Second
	// stallTimeout bounds every wait for the disk.
	stallTimeout = 10 * time.Second
	// defaultBufferBytes bounds the records that wait to be written.
	defaultBufferBytes = 32 << 20
)

// Config configures a Log. Fields without a default are required.
type Config struct {
	// Dir is the directory of the files. It is created if necessary.
	Dir               string
	ClusterID, NodeID string
	// Key signs checkpoints. It must be the key that signed any existing files.
	Key ed25519.PrivateKey
	// Encryption is nil if the node is not encrypted.
	Encryption *Encryption
	// MaxBytes and MaxAge limit the files of each category (default: 1 GiB and 365 days).
	MaxBytes int64
	MaxAge   time.Duration
	// AgesDir keeps the ages of records across restarts. It must be outside Dir, and is optional.
	AgesDir string
	Clock   *wallclock.Clock // optional
	Logger  *slog.Logger
	// OnFatal is called once if records can be neither written nor buffered. It must stop the node
	// without blocking (HF-17.6).
	OnFatal func(error)

	// Tests replace these.
	openFile    func(path string) (file, error)
	bufferBytes int
}

func (c *Config) setDefaults() {
	c.MaxBytes = cmp.Or(c.MaxBytes, DefaultMaxBytes)
	c.MaxAge = cmp.Or(c.MaxAge, DefaultMaxAge)
	c.bufferBytes = cmp.Or(c.bufferBytes, defaultBufferBytes)
	if c.openFile == nil {
		c.openFile = func(path string) (file, error) { return os.OpenFile(path, os.O_WRONLY, 0) }
	}
}

// fileBytes and fileAge are the thresholds for rotation. Retention deletes whole files, so they are
// a fraction of its limits.
func (c *Config) fileBytes() int64       { return min(c.MaxBytes/8, 32<<20) }
func (c *Config) fileAge() time.Duration { return min(c.MaxAge/8, 24*time.Hour) }

// minAccountBytes is the usage in one file below which an account is pooled with others.
func (c *Config) minAccountBytes() int64 { return max(c.fileBytes()/256, 4<<10) }

// batchBytes is the size at which a batch is written without waiting for flushInterval.
func (c *Config) batchBytes() int { return int(min(c.fileBytes()/4, 2<<20)) }

func (c *Config) publicKey() ed25519.PublicKey {
	key, _ := c.Key.Public().(ed25519.PublicKey)
	return key
}

// ownRecord returns a record of something that the log itself did.
func (c *Config) ownRecord(action string) activity.Record {
	return activity.Record{Time: now(), Principal: "node:" + c.NodeID, Action: action}
}
