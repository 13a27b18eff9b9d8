package cluster

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/bench/internal/proc"
)

// Snapshots returns the time span in which each retained snapshot was written, for all nodes.
func (c *Cluster) Snapshots() (all []proc.Span, err error) {
	for _, n := range c.Nodes {
		written, err := snapshotSpans(n.dir)
		if err != nil {
			return nil, err
		}
		all = append(all, written...)
	}
	return all, nil
}

// snapshotSpans takes a snapshot's start time from its directory name (TERM-INDEX-MILLIS) and its
// end time from meta.crc, which is written last.
func snapshotSpans(dir string) (all []proc.Span, err error) {
	names, err := filepath.Glob(filepath.Join(dir, "snapshots", "*"))
	if err != nil {
		return nil, err
	}
	for _, path := range names {
		name := strings.TrimSuffix(filepath.Base(path), ".tmp")
		start, err := strconv.ParseInt(name[strings.LastIndexByte(name, '-')+1:], 10, 64)
		if err != nil {
			return nil, fmt.Errorf("parse start time of snapshot %s: %w", name, err)
		}
		end := time.Now()
		if last, err := os.Stat(filepath.Join(path, "meta.crc")); err == nil { // missing while in progress
			end = last.ModTime()
		}
		all = append(all, proc.Span{From: time.UnixMilli(start), To: end})
	}
	return all, nil
}
