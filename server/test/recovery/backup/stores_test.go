package backup

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/cluster/backup/store"
)

func TestBuckets(t *testing.T) {
	t.Parallel()
	for name, p := range providers {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			server := p.start(t)
			t.Run("store", func(t *testing.T) { testStore(t, server.open(t, "contract/a b+c=ü/v1..")) }) // the signature covers the escaping
			t.Run("race", func(t *testing.T) { testOneWriterWins(t, server.open(t, "race")) })
			t.Run("lost response", func(t *testing.T) { testLostResponse(t, server) })
			t.Run("ignored condition", func(t *testing.T) { testIgnoredCondition(t, server) })
			t.Run("epoch conflict", func(t *testing.T) { testEpochConflict(t, server) })
			t.Run("point-in-time recovery", func(t *testing.T) { testPointInTimeRecovery(t, server) })
		})
	}
}

func TestDirectoryStore(t *testing.T) {
	t.Parallel()
	testStore(t, store.Dir(filepath.Join(t.TempDir(), "new")))
}

// HF-24.3
func testStore(t *testing.T, s store.Store) {
	ctx := t.Context()
	for key, size := range map[string]int{"d/small": 10, "d/multipart": 20 << 20} {
		data := make([]byte, size)
		_, _ = rand.Read(data) // so that the order of the parts matters
		if err := s.Put(ctx, key, content(data, io.ErrNoProgress)); !errors.Is(err, io.ErrNoProgress) {
			t.Fatalf("aborting %s: got %v", key, err)
		}
		check(t, s.Put(ctx, key, content(data, nil)))
		other := slices.Clone(data)
		other[size-1]++
		if err := s.Put(ctx, key, content(other, nil)); !errors.Is(err, fs.ErrExist) {
			t.Fatalf("replacing %s: got %v, want %v", key, err, fs.ErrExist)
		}
		r, _, err := s.Get(ctx, key)
		check(t, err)
		got, err := io.ReadAll(r)
		check(t, errors.Join(err, r.Close()))
		if !bytes.Equal(got, data) {
			t.Fatalf("%s: got %d bytes, want the %d original ones", key, len(got), size)
		}
	}
	wantList := func(dir, after, want string) {
		var got []string
		for child, err := range s.List(ctx, dir, after) {
			check(t, err)
			got = append(got, child.Name)
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%q after %q: got %v, want %s", dir, after, got, want)
		}
	}
	if _, _, err := s.Get(ctx, "d/missing"); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("reading a missing object: got %v, want %v", err, fs.ErrNotExist)
	}
	wantList("", "", "d")
	wantList("missing/", "", "")
	wantList("d/", "m", "multipart small")
	wantList("d/", "multipart", "small")
	check(t, errors.Join(s.Delete(ctx, "d/small"), s.Delete(ctx, "d/small")))
	wantList("d/", "", "multipart")

	var pages []string // a bucket lists 1,000 objects at a time
	for i := range 1010 {
		pages = append(pages, fmt.Sprintf("%04d", i))
		check(t, s.Put(ctx, "pages/"+pages[i], content(nil, nil)))
	}
	wantList("pages/", "0004", strings.Join(pages[5:], " "))
}

// content returns a function for Store.Put that writes data and then returns result.
func content(data []byte, result error) func(io.Writer) error {
	return func(w io.Writer) error {
		if _, err := w.Write(data); err != nil {
			return err
		}
		return result
	}
}

// HF-24.9
func testOneWriterWins(t *testing.T, s store.Store) {
	results := make([]error, 8)
	var writers sync.WaitGroup
	for i := range results {
		writers.Go(func() { results[i] = s.Put(t.Context(), "marker", content([]byte{byte(i)}, nil)) })
	}
	writers.Wait()
	r, _, err := s.Get(t.Context(), "marker")
	check(t, err)
	defer r.Close()
	winner, err := io.ReadAll(r)
	check(t, err)
	for i, err := range results {
		if won := bytes.Equal(winner, []byte{byte(i)}); won && err != nil || !won && !errors.Is(err, fs.ErrExist) {
			t.Errorf("writer %d: got %v, and the object is that of writer %d", i, err, winner)
		}
	}
}

// HF-24.3: the connection breaks after the server has created the object.
func testLostResponse(t *testing.T, server objectServer) {
	direct := server.open(t, "lost")
	for key, size := range map[string]int{"small": 10, "multipart": 9 << 20} {
		var lost atomic.Bool
		proxied := server.behindProxy(t, func(*http.Response) error {
			if r, _, err := direct.Get(t.Context(), key); err == nil && r.Close() == nil && !lost.Swap(true) {
				return errors.New("the response is lost")
			}
			return nil
		}, nil)
		if err := proxied.open(t, "lost").Put(t.Context(), key, content(make([]byte, size), nil)); err != nil || !lost.Load() {
			t.Errorf("%s: got %v, want success after a lost response (lost: %v)", key, err, lost.Load())
		}
	}
}

// HF-24.3, HF-26.9: the server reports success for a write to a key that is taken.
func testIgnoredCondition(t *testing.T, server objectServer) {
	careless := server.behindProxy(t, func(resp *http.Response) error {
		if resp.StatusCode == http.StatusPreconditionFailed || resp.StatusCode == http.StatusConflict {
			resp.StatusCode, resp.Header = server.createdStatus, http.Header{}
			defer resp.Body.Close()
			resp.Body = io.NopCloser(strings.NewReader(server.createdBody))
		}
		return nil
	}, nil)
	c := startCluster(t, 1, "--backup-url", careless.url("careless"))
	c.awaitStatus("there is a base backup", func(s *v1.BackupStatus) bool { return s.GetLastBackupTime() != nil })
	if out, _ := c.command("cluster", "doctor").CombinedOutput(); !bytes.Contains(out, []byte("If-None-Match")) {
		t.Errorf("got a diagnosis that does not mention If-None-Match:\n%s", out)
	}
	c.succeeds("", "backup", "save", careless.url("careless.hfb"))
	c.fails("already exists", "backup", "save", careless.url("careless.hfb"))
}

// HF-24.9: another restore is writing the marker of the first epoch that this one tries.
func testEpochConflict(t *testing.T, server objectServer) {
	c := startCluster(t, 1)
	c.succeeds("", "backup", "save", server.url("conflict/a.hfb"))
	c.destroy()
	marker := regexp.MustCompile(`restored-[\w-]+-epoch-\d+`)
	var contended atomic.Pointer[string]
	busy := server.behindProxy(t, nil, func(req *http.Request) bool {
		name := marker.FindString(req.RequestURI)
		if name == "" {
			return false
		}
		contended.CompareAndSwap(nil, &name)
		return name == *contended.Load()
	})
	if out := c.succeeds("", "backup", "restore", busy.url("conflict/a.hfb"), "--dir", t.TempDir()); strings.Contains(out, "cannot be recorded") {
		t.Error("the restore has kept the contended epoch")
	}
	for child, err := range server.open(t, "conflict").List(t.Context(), "", "restored-") {
		check(t, err)
		if rival := contended.Load(); rival != nil && child.Name > *rival {
			return
		}
	}
	t.Error("got no marker of a later epoch than the contended one")
}
