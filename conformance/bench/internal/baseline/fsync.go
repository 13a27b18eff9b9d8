// Package baseline measures the disk, hashicorp/raft and connect-go without any lock logic.
// Comparing Holdfast with these baselines separates its own cost from that of the machine and the
// libraries.
package baseline

import (
	"context"
	"errors"
	"os"
	"slices"
	"time"

	"golang.org/x/sys/unix"
)

// Rate is the throughput and latency of an operation that is repeated serially.
type Rate struct {
	PerSecond float64 `json:"per_second"`
	P50MS     float64 `json:"p50_ms"`
	P99MS     float64 `json:"p99_ms"`
}

// newRate summarizes latencies, which it sorts in place.
func newRate(latencies []time.Duration) Rate {
	if len(latencies) == 0 {
		return Rate{}
	}
	var sum time.Duration
	for _, t := range latencies {
		sum += t
	}
	slices.Sort(latencies)
	ms := func(q float64) float64 { return latencies[int(q*float64(len(latencies)-1))].Seconds() * 1000 }
	return Rate{PerSecond: float64(len(latencies)) / sum.Seconds(), P50MS: ms(0.5), P99MS: ms(0.99)}
}

const (
	pageSize       = 4 << 10
	syncedFileSize = 16 << 20
)

// syncedFile is a preallocated file that is overwritten cyclically, like a recycled WAL segment.
type syncedFile struct {
	file   *os.File
	offset int64
}

func newSyncedFile(dir string) (*syncedFile, error) {
	f, err := os.CreateTemp(dir, "fsync")
	if err != nil {
		return nil, err
	}
	if _, err := f.Write(make([]byte, syncedFileSize)); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return &syncedFile{file: f}, f.Sync()
}

// write writes and syncs b. Writes are page-aligned, so consecutive writes never share a page.
func (f *syncedFile) write(b []byte) error {
	if f.offset+int64(len(b)) > syncedFileSize {
		f.offset = 0
	}
	if _, err := f.file.WriteAt(b, f.offset); err != nil {
		return err
	}
	f.offset += int64(len(b)+pageSize-1) / pageSize * pageSize
	return unix.Fdatasync(int(f.file.Fd()))
}

// Fsync measures 4 KiB writes to a temporary file in dir, each followed by fdatasync.
func Fsync(ctx context.Context, dir string, duration time.Duration) (Rate, error) {
	f, err := newSyncedFile(dir)
	if err != nil {
		return Rate{}, err
	}
	defer func() {
		_ = f.file.Close()
		_ = os.Remove(f.file.Name())
	}()
	buf := make([]byte, pageSize)
	var latencies []time.Duration
	for end := time.Now().Add(duration); time.Now().Before(end) && ctx.Err() == nil; {
		buf[0]++
		start := time.Now()
		if err := f.write(buf); err != nil {
			return Rate{}, err
		}
		latencies = append(latencies, time.Since(start))
	}
	return newRate(latencies), ctx.Err()
}
