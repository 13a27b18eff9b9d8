// Package history records who held and who waited for each lock, and answers queries about the past
// (HF-20). Every node derives it from the applied log. See DESIGN.md.
package history

import (
	"cmp"
	"context"
	"hash/crc32"
	"log/slog"
	"sync"
	"time"

	lru "github.com/hashicorp/golang-lru/v2"

	"github.com/holdfast-dev/holdfast/server/internal/age"
	"github.com/holdfast-dev/holdfast/server/internal/journal"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/security/encryption"
)

const (
	defaultBlockBytes = 128 << 10
	// maxQueuedBlocks bounds the memory for records that wait for the disk to about 4 MiB.
	maxQueuedBlocks = 28
	maxSpareBuffers = 4
	// flushInterval can be long, because a restart recovers unwritten records from the Raft log.
	flushInterval = 30 * time.Second
	// syncTimeout is how long a slow disk can delay a snapshot or shutdown.
	syncTimeout = 2 * time.Second
)

// Config configures a Log. All exported fields except AgesFile are required.
type Config struct {
	Dir      string // created on the first write
	NodeID   string
	Cipher   encryption.Cipher
	MaxBytes int64
	MaxAge   time.Duration
	Logger   *slog.Logger
	AgesFile string // keeps the ages of records across restarts

	blockBytes int                             // size of a full block before compression
	spareSpace func(dir string) (int64, error) // called before each write
}

// Log is the history of one node. It is safe for concurrent use.
type Log struct {
	journal.NopConsumer

	config  Config
	codec   codec
	ages    *age.File // by position
	metrics *metrics
	wake    chan struct{}
	syncs   chan chan struct{} // requests to the syncer, which closes the channel when it is done
	stop    context.CancelFunc
	stopped chan struct{}

	clients *lru.Cache[clientKey, Client]

	files files // its mutex is acquired before mu

	// mu guards the fields below. Applied takes it, so it is never held during I/O.
	mu          sync.Mutex
	blocks      []*block  // on disk, in log order; queries share the slice, so elements are never replaced
	queue       []*buffer // sealed and not yet written
	open        *buffer   // never nil
	spare       []*buffer
	encoder     encoder
	at          mark // of the last record that Applied derived
	damagedTail bool // the newest file ended in corruption, and no block has been sealed since
	// revokers has the principals that revoked sessions whose grants the backlog may still be ending.
	revokers map[lockcmd.SessionID]string
}

// buffer is a block in memory.
type buffer struct {
	header
	records []byte
	filter  filter
	count   int
	format  uint8 // the highest that a record needs, or 0 if there is none
	shared  bool  // a query may be reading records, so the buffer must not be reused
}

// Open loads the index of the files in config.Dir without changing them. It cannot fail, because history
// must not stop a node: what it cannot read becomes a gap.
func Open(config Config) *Log {
	config.blockBytes = cmp.Or(config.blockBytes, defaultBlockBytes)
	if config.spareSpace == nil {
		config.spareSpace = spareSpace
	}
	ctx, stop := context.WithCancel(context.Background())
	l := &Log{
		config:   config,
		codec:    codec{config.Cipher, crc32.Checksum([]byte(config.NodeID), castagnoli)},
		wake:     make(chan struct{}, 1),
		syncs:    make(chan chan struct{}),
		stop:     stop,
		stopped:  make(chan struct{}),
		encoder:  encoder{sessions: map[lockcmd.SessionID]int{}},
		revokers: map[lockcmd.SessionID]string{},
	}
	l.clients, _ = lru.New[clientKey, Client](maxCachedClients) // fails only if the size is not positive
	l.metrics = newMetrics(l)
	l.load()
	l.openAges()
	var last mark
	if n := len(l.blocks); n > 0 {
		last = l.blocks[n-1].To
	}
	l.startBlock(last, 0)
	go l.run(ctx)
	return l
}

func (l *Log) startBlock(from mark, cause Cause) {
	if n := len(l.spare); n > 0 {
		l.open, l.spare = l.spare[n-1], l.spare[:n-1]
	} else {
		l.open = &buffer{records: make([]byte, 0, l.config.blockBytes+8<<10), filter: make(filter, maxFilterBytes)}
	}
	l.open.header = newHeader(from, cause)
	l.encoder.reset()
}

func (l *Log) recycle(b *buffer) {
	if !b.shared && len(l.spare) < maxSpareBuffers {
		clear(b.filter)
		b.records, b.count, b.format = b.records[:0], 0, 0
		l.spare = append(l.spare, b)
	}
}

// seal hands the open block to the writer, or drops it if the writer is too far behind.
func (l *Log) seal() {
	b := l.open
	if b.isEmpty() {
		return
	}
	l.damagedTail = false
	if len(l.queue) == maxQueuedBlocks {
		l.drop(b)
		l.startBlock(b.To, Dropped)
		return
	}
	l.queue = append(l.queue, b)
	l.startBlock(b.To, 0)
	select {
	case l.wake <- struct{}{}:
	default:
	}
}

func (l *Log) drop(b *buffer) {
	l.metrics.dropped.Add(float64(b.count))
	if b.Cause != Dropped {
		l.metrics.countGap(Dropped)
	}
	l.recycle(b)
}

// run writes blocks. Syncing has its own goroutine, so that the queue keeps draining during an fsync.
func (l *Log) run(ctx context.Context) {
	defer close(l.stopped)
	defer l.ages.Close()
	var syncer sync.WaitGroup
	defer syncer.Wait()
	syncer.Go(func() { l.runSyncer(ctx) })
	ticker := time.NewTicker(flushInterval)
	defer ticker.Stop()
	for {
		select {
		case <-l.wake:
			l.writeQueue()
		case <-ticker.C:
			l.flush()
		case <-ctx.Done():
			return
		}
	}
}

func (l *Log) runSyncer(ctx context.Context) {
	for {
		select {
		case done := <-l.syncs:
			l.flush()
			l.syncFiles()
			close(done)
		case <-ctx.Done():
			l.flush()
			return
		}
	}
}

// flush writes all records, without syncing them.
func (l *Log) flush() {
	l.writeQueue() // makes room in the queue
	l.mu.Lock()
	l.seal()
	l.mu.Unlock()
	l.writeQueue()
}

// Sync tries for up to two seconds to make all records durable. It never fails, because the history must
// not prevent a snapshot.
func (l *Log) Sync() error {
	done, timeout := make(chan struct{}), time.After(syncTimeout)
	select {
	case l.syncs <- done:
	case <-timeout:
		return nil
	}
	select {
	case <-done:
	case <-timeout:
	}
	return nil
}

// Close writes the remaining records, and waits for that for up to two seconds.
func (l *Log) Close() {
	l.stop()
	select {
	case <-l.stopped:
	case <-time.After(syncTimeout):
		l.config.Logger.Warn("timed out writing the lock history")
	}
}
