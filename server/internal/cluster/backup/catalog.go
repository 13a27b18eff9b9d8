package backup

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"iter"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/cluster/backup/store"
)

// The names of the objects are the only catalog, so there is no manifest for two leaders to contend on:
//
//	CLUSTER/epoch-EPOCH/base/INDEX-TIME.hfb
//	CLUSTER/epoch-EPOCH/log/INDEX-TIME-FIRST.hfl
//
// Names start with the last index, so one listing that starts at an index finds everything after it.
const (
	epochPrefix = "epoch-"
	timeLayout  = "20060102T150405.000Z"
)

var (
	clusterIDPattern = regexp.MustCompile(`^[A-Za-z0-9_-]+$`)
	namePatterns     = map[Kind]*regexp.Regexp{
		Base:    regexp.MustCompile(`^(\d{20})-([\dT.]+Z)()\.hfb$`),
		Segment: regexp.MustCompile(`^(\d{20})-([\dT.]+Z)-(\d+)\.hfl$`),
	}
)

func indexName(index uint64) string { return fmt.Sprintf("%020d", index) }

func (in Incarnation) root() string {
	return fmt.Sprintf("%s/%s%d/", in.ClusterID, epochPrefix, in.Epoch)
}

func (in Incarnation) dir(kind Kind) string { return in.root() + string(kind) + "/" }

func (h Header) key() string {
	key := h.dir(h.Kind) + indexName(h.Index) + "-" + h.Time.UTC().Format(timeLayout)
	if h.Kind == Base {
		return key + store.Extension
	}
	return fmt.Sprintf("%s-%d.hfl", key, h.First)
}

// Point is a position in the log.
type Point struct {
	Index uint64    `json:"index,string"`
	Time  time.Time `json:"time"`
}

// Object is a base backup or a segment, as far as its name describes it.
type Object struct {
	Point
	Key   string `json:"key"`
	Bytes int64  `json:"bytes"`

	first   uint64
	partial bool // still being written, or left behind by a crash
}

// Repository is a store of backups, or a single backup file. It is safe for concurrent use.
type Repository struct {
	store store.Store
	root  store.Location
	file  string // key of the file; empty for a whole store
}

// Open returns the repository at a location; see store.Location.Split. It does not use the network.
func Open(ctx context.Context, location store.Location, openBucket store.OpenBucket) (*Repository, error) {
	root, file := location.Split()
	s, err := root.Open(ctx, openBucket)
	return &Repository{s, root, file}, err
}

// IsFile reports whether r is a single file.
func (r *Repository) IsFile() bool { return r.file != "" }

// IsAt reports whether r is the store that a backup.url setting names. It does not follow links.
func (r *Repository) IsAt(url string) bool {
	location, err := store.Parse(url)
	return err == nil && location.Join("") == r.root.Join("")
}

// scan yields the objects whose last index is at least from, in order. It ignores unrelated files.
func (r *Repository) scan(ctx context.Context, in Incarnation, kind Kind, from uint64) iter.Seq2[Object, error] {
	return func(yield func(Object, error) bool) {
		for child, err := range r.store.List(ctx, in.dir(kind), indexName(from)) {
			if err != nil {
				yield(Object{}, fmt.Errorf("cannot list %s: %w", r.root, err))
				return
			}
			name, _, partial := strings.Cut(child.Name, store.PartialInfix)
			match := namePatterns[kind].FindStringSubmatch(name)
			if match == nil {
				continue
			}
			index, indexErr := strconv.ParseUint(match[1], 10, 63)
			at, timeErr := time.Parse(timeLayout, match[2])
			first, firstErr := strconv.ParseUint("0"+match[3], 10, 63)
			o := Object{Point{index, at}, in.dir(kind) + child.Name, child.Size, first, partial}
			if cmp.Or(indexErr, timeErr, firstErr) == nil && !yield(o, nil) {
				return
			}
		}
	}
}

// objects returns the complete objects that scan finds.
func (r *Repository) objects(ctx context.Context, in Incarnation, kind Kind, from uint64) (found []Object, err error) {
	for o, err := range r.scan(ctx, in, kind, from) {
		if err != nil {
			return nil, err
		}
		if !o.partial {
			found = append(found, o)
		}
	}
	return found, nil
}

// segmentsAfter returns the segments with entries after index, ordered by their first index.
func (r *Repository) segmentsAfter(ctx context.Context, in Incarnation, index uint64) ([]Object, error) {
	segments, err := r.objects(ctx, in, Segment, index+1)
	slices.SortStableFunc(segments, func(a, b Object) int { return cmp.Compare(a.first, b.first) })
	return segments, err
}

// chain is the part of the archive that follows a point without a gap.
type chain struct {
	segments []Object
	end      Point
	resumes  uint64 // first archived index after the gap at end; 0 if the archive ends there
}

// follow takes the result of segmentsAfter. Segments can overlap after a change of leader. They contain only
// committed entries, so they agree unless they are of two histories.
func follow(start Point, segments []Object) chain {
	c := chain{end: start}
	for _, s := range segments {
		if s.first > c.end.Index+1 {
			c.resumes = s.first
			break
		}
		if s.Index > c.end.Index {
			c.segments, c.end = append(c.segments, s), s.Point
		}
	}
	return c
}

// Timeline is what a store holds for one incarnation.
type Timeline struct {
	Incarnation
	Bases []Object `json:"bases"` // oldest first; never empty
	// Windows are the ranges in which every index can be restored. Only List sets them, Gaps and LogBytes.
	Windows  []Window `json:"windows"`
	Gaps     []Gap    `json:"gaps,omitempty"`
	LogBytes int64    `json:"logBytes"`
}

// Window is an inclusive range of the log.
type Window struct {
	From Point `json:"from"`
	To   Point `json:"to"`
}

// Gap is an inclusive range of entries that the archive lacks, although it has later ones.
type Gap struct {
	First uint64 `json:"first,string"`
	Last  uint64 `json:"last,string"`
}

// findGaps takes the result of segmentsAfter, and returns the gaps after index.
func findGaps(index uint64, segments []Object) (gaps []Gap) {
	for _, s := range segments {
		if s.first > index+1 {
			gaps = append(gaps, Gap{index + 1, s.first - 1})
		}
		index = max(index, s.Index)
	}
	return gaps
}

func (t Timeline) newestBase() Object { return t.Bases[len(t.Bases)-1] }

// names returns what follows prefix in the names of the subdirectories or the objects of dir.
func (r *Repository) names(ctx context.Context, dir, prefix string, wantDirs bool) (names []string, err error) {
	for child, err := range r.store.List(ctx, dir, prefix) {
		if err != nil {
			return nil, fmt.Errorf("cannot list %s: %w", r.root, err)
		}
		if rest, ok := strings.CutPrefix(child.Name, prefix); ok && child.IsDir == wantDirs {
			names = append(names, rest)
		}
	}
	return names, nil
}

// epochs is like names for names that end with an epoch. The result is sorted.
func (r *Repository) epochs(ctx context.Context, dir, prefix string, wantDirs bool) (epochs []uint32, err error) {
	names, err := r.names(ctx, dir, prefix, wantDirs)
	for _, name := range names {
		if epoch, err := strconv.ParseUint(name, 10, 32); err == nil {
			epochs = append(epochs, uint32(epoch))
		}
	}
	slices.Sort(epochs)
	return epochs, err
}

// findTimelines returns the incarnations that have a base backup, ordered by cluster and epoch.
func (r *Repository) findTimelines(ctx context.Context) (found []Timeline, err error) {
	clusters, err := r.names(ctx, "", "", true)
	if err != nil {
		return nil, err
	}
	for _, cluster := range clusters {
		if !clusterIDPattern.MatchString(cluster) { // for example, lost+found
			continue
		}
		epochs, err := r.epochs(ctx, cluster+"/", epochPrefix, true)
		if err != nil {
			return nil, err
		}
		more, err := r.timelinesOf(ctx, cluster, epochs)
		if err != nil {
			return nil, err
		}
		found = append(found, more...)
	}
	return found, nil
}

// timelinesOf returns those of the given epochs that have a base backup.
func (r *Repository) timelinesOf(ctx context.Context, cluster string, epochs []uint32) (found []Timeline, err error) {
	for _, epoch := range epochs {
		t := Timeline{Incarnation: Incarnation{cluster, epoch}}
		if t.Bases, err = r.objects(ctx, t.Incarnation, Base, 0); err != nil {
			return nil, err
		}
		if len(t.Bases) > 0 {
			found = append(found, t)
		}
	}
	return found, nil
}

// timelines is like findTimelines, but returns an error if there is none.
func (r *Repository) timelines(ctx context.Context) ([]Timeline, error) {
	found, err := r.findTimelines(ctx)
	if err == nil && len(found) == 0 {
		return nil, errorf("name a backup file, or the location in the nodes' --backup-url", "no backups found in %s", r.root)
	}
	return found, err
}

// List describes a store from the names of its objects. It returns an error if there is no backup.
func (r *Repository) List(ctx context.Context) ([]Timeline, error) {
	timelines, err := r.timelines(ctx)
	for i := range timelines {
		t := &timelines[i]
		segments, err := r.segmentsAfter(ctx, t.Incarnation, 0)
		if err != nil {
			return nil, err
		}
		t.LogBytes, t.Gaps = totalBytes(segments), findGaps(t.Bases[0].Index, segments)
		for _, base := range t.Bases {
			if n := len(t.Windows); n == 0 || base.Index > t.Windows[n-1].To.Index {
				t.Windows = append(t.Windows, Window{base.Point, follow(base.Point, segments).end})
			}
		}
	}
	return timelines, err
}

func totalBytes(objects []Object) (total int64) {
	for _, o := range objects {
		total += o.Bytes
	}
	return total
}

// putBytes creates an object with the given content.
func (r *Repository) putBytes(ctx context.Context, key string, content []byte) error {
	return r.store.Put(ctx, key, func(dst io.Writer) error {
		_, err := dst.Write(content)
		return err
	})
}
