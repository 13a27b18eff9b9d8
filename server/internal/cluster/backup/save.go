package backup

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"io/fs"
	"time"

	"golang.org/x/time/rate"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode"
	"github.com/holdfast-dev/holdfast/server/internal/security/encryption"
)

// Node is the part of raftnode.Node that backups use.
type Node interface {
	ID() string
	Members() []raftnode.Member
	AppliedIndex() uint64
	View(read func(locktable.Table))
	ExportSnapshot(ctx context.Context, read func(index uint64, size int64, state io.Reader) error) error
	ReadCommitted(from uint64, maxBytes int) ([]raftnode.CommittedEntry, error)
	HoldLog(index uint64)
	RetiringKeys() bool
}

// Source takes backups of a running node.
type Source struct {
	Node Node
	// Barrier returns once Node has applied every command that was committed before the call.
	Barrier func(context.Context) error
	// Key encrypts the backups, if it is enabled.
	Key           encryption.KeySource
	ServerVersion string
}

// Progress receives the completed fraction of an operation, from 0 to 1.
type Progress func(fraction float64)

// stateBytesPerSecond paces the compression of a base backup, so that it takes only part of one CPU.
const stateBytesPerSecond = 32 << 20

// Save writes a base backup to dst (HF-24.1), at most 256 KiB at a time.
func (s Source) Save(ctx context.Context, dst io.Writer, progress Progress) error {
	return s.export(ctx, progress, func(_ Header, write func(io.Writer) error) error { return write(dst) })
}

// export takes a snapshot, and calls put with its header and a function that writes the backup.
func (s Source) export(ctx context.Context, progress Progress, put func(Header, func(io.Writer) error) error) error {
	e, err := newEncoder(ctx, s.Key)
	if err != nil {
		return err
	}
	if err := s.Barrier(ctx); err != nil {
		return err
	}
	return s.Node.ExportSnapshot(ctx, func(index uint64, size int64, state io.Reader) error {
		h := s.header(Base, 0, Point{index, time.Now()})
		for _, m := range s.Node.Members() {
			if m.Voter {
				h.Voters = append(h.Voters, m.Address)
			}
		}
		limiter := rate.NewLimiter(stateBytesPerSecond, maxFrameBytes)
		var done int
		paced := observedReader{state, func(n int) error {
			done += n
			progress(float64(done) / float64(size))
			return limiter.WaitN(ctx, n)
		}}
		return put(h, func(dst io.Writer) error { return e.encode(dst, h, paced) })
	})
}

func (s Source) incarnation() (in Incarnation) {
	s.Node.View(func(t locktable.Table) { in = Incarnation{t.ClusterID(), t.Epoch()} })
	return in
}

// header describes an object that ends at p. first is 0 for a base backup.
func (s Source) header(kind Kind, first uint64, p Point) Header {
	h := Header{
		Kind: kind, Incarnation: s.incarnation(), First: first, Index: p.Index, Time: p.Time.UTC().Truncate(time.Millisecond),
		NodeID: s.Node.ID(), ServerVersion: s.ServerVersion,
	}
	s.Node.View(func(t locktable.Table) {
		if t.SemanticsVersion() >= chainedSemantics {
			h.format, h.NextEpoch = chainedFormat, t.MinNextEpoch()
		}
	})
	if h.format == chainedFormat {
		h.Previous, h.Last = s.digestAt(max(first, 1)-1), s.digestAt(p.Index)
	}
	return h
}

// entry returns an applied entry, if the log has it.
func (s Source) entry(index uint64) (_ raftnode.CommittedEntry, ok bool) {
	if index > 0 {
		if entries, _ := s.Node.ReadCommitted(index, 1); len(entries) > 0 { // a storage error stops the node
			return entries[0], true
		}
	}
	return raftnode.CommittedEntry{}, false
}

func (s Source) digestAt(index uint64) digest {
	if e, ok := s.entry(index); ok {
		return digestOf(e)
	}
	return 0
}

// observedReader reports the size of each read, which is at most maxFrameBytes.
type observedReader struct {
	src     io.Reader
	observe func(n int) error
}

func (r observedReader) Read(p []byte) (int, error) {
	n, err := r.src.Read(p[:min(len(p), maxFrameBytes)])
	return n, cmp.Or(r.observe(n), err)
}

// Receive stores the output of Source.Save. The backup gets its name only once all of its checksums are
// verified, and never replaces an object (HF-24.3).
func (r *Repository) Receive(ctx context.Context, src io.Reader) (Info, error) {
	var start bytes.Buffer
	object, err := newObjectReader(io.TeeReader(src, &start))
	if err != nil {
		return Info{}, err
	}
	key := cmp.Or(r.file, object.key())
	object.Location = r.root.Join(key)
	if r.IsFile() && r.root.Path() == "" { // some S3 servers ignore the condition of a write
		if existing, _, err := r.store.Get(ctx, key); err == nil { // the caller need not have the permission
			existing.Close()
			return Info{}, writeError(object.Location, fs.ErrExist)
		}
	}
	err = r.store.Put(ctx, key, func(dst io.Writer) error {
		if _, err := start.WriteTo(dst); err != nil {
			return err
		}
		sink := &stickyWriter{dst: dst}
		object.src = io.TeeReader(src, sink)
		err := object.finish()
		return cmp.Or(sink.err, err)
	})
	return object.Info, writeError(object.Location, err)
}

// stickyWriter remembers its first error, which io.ReadFull can drop when it comes from an io.TeeReader.
type stickyWriter struct {
	dst io.Writer
	err error
}

func (w *stickyWriter) Write(p []byte) (n int, err error) {
	if w.err == nil {
		n, w.err = w.dst.Write(p)
	}
	return n, w.err
}

// Inspect verifies the checksums of a single file, which needs no key.
func (r *Repository) Inspect(ctx context.Context) (Info, error) { return r.inspect(ctx, r.file) }

func (r *Repository) inspect(ctx context.Context, key string) (Info, error) {
	return r.read(ctx, key, func(float64) {}, (*objectReader).finish)
}

// header reads only the header of an object.
func (r *Repository) header(ctx context.Context, key string) (Header, error) {
	info, err := r.read(ctx, key, func(float64) {}, func(*objectReader) error { return nil })
	return info.Header, err
}

// read opens an object and calls consume. Errors name the object.
func (r *Repository) read(ctx context.Context, key string, progress Progress, consume func(*objectReader) error) (Info, error) {
	location := r.root.Join(key)
	src, size, err := r.store.Get(ctx, key)
	if err != nil {
		return Info{}, fmt.Errorf("cannot read %s: %w", location, err)
	}
	defer src.Close()
	var done int64
	object, err := newObjectReader(observedReader{src, func(n int) error {
		done += int64(n)
		progress(float64(done) / float64(max(size, done, 1)))
		return ctx.Err()
	}})
	if err == nil {
		err = cmp.Or(ctx.Err(), r.checkName(key, object.Header))
	}
	if err == nil {
		err = consume(object)
	}
	if err = cmp.Or(ctx.Err(), err); err != nil {
		return Info{}, fmt.Errorf("%s: %w", location, err)
	}
	object.Location = location
	return object.Info, nil
}

// checkName rejects an object that was copied from another cluster, incarnation or position.
func (r *Repository) checkName(key string, h Header) error {
	if r.IsFile() || h.key() == key {
		return nil
	}
	return errorf("move the object out of the store", "the object does not belong here: it is from cluster %s, epoch %d, index %d",
		h.ClusterID, h.Epoch, h.Index)
}
