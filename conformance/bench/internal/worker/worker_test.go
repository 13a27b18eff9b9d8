package worker

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/holdfast-dev/holdfast/conformance/bench/internal/catalog"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/load"
)

// fakeClient grants every lock, and lists three.
type fakeClient struct {
	acquires, releases atomic.Int64
	releaseError       error
}

func (f *fakeClient) acquire(ctx context.Context, _ request, _ string) (context.Context, load.Release, error) {
	f.acquires.Add(1)
	return ctx, func(context.Context) error { f.releases.Add(1); return f.releaseError }, nil
}

func (*fakeClient) watch(context.Context, string) (func() error, error) {
	return func() error { return errors.New("the watch ended") }, nil
}

func (*fakeClient) count(context.Context, string) (int, error) { return 3, nil }
func (*fakeClient) close(context.Context) error                { return nil }

func (f *fakeClient) serve(t *testing.T, line string) (string, error) {
	var out strings.Builder
	err := serve(t.Context(), func() (client, error) { return f, nil }, strings.NewReader(line), &out)
	return out.String(), err
}

func TestServeCountsOnlyMeasuredSteps(t *testing.T) {
	for line, want := range map[string][3]int64{ // steps, acquires and releases
		"lock 4 0 a": {4, 4, 4}, "handoff 2 0 a": {2, 4, 4}, "reentry 3 0 a": {1, 4, 4}, "shared 3 0 a": {1, 5, 5},
		"list 3 0 a": {1, 0, 0}, "close 50 1000 a": {1, 50, 0}, "reconnect 0 0 a": {},
		"hot 4 0 a": {4, 4, 4}, "read 1 0 a": {1, 1, 1}, "zipf 15 0 a": {1, 1, 1}, "fresh 1 0 a": {1, 1, 1},
	} {
		var f fakeClient
		out, err := f.serve(t, line)
		var steps int64
		_, errScan := fmt.Sscan(out, &steps)
		if got := [3]int64{steps, f.acquires.Load(), f.releases.Load()}; err != nil || errScan != nil || got != want {
			t.Errorf("%s: got %v, %v, %v, want %v", line, got, err, errScan, want)
		}
	}
}

func TestServeReportsNothingAfterAFailure(t *testing.T) {
	for line, want := range map[string]string{
		"lock 1 0 a": "lost", "list 4 0 a": "listed 3 locks, want 4", "watch 1 0 a": "the watch ended", "jump 1 0 a": "unknown operation",
	} {
		f := fakeClient{releaseError: errors.New("lost")}
		if out, err := f.serve(t, line); out != "" || err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %q and %v, want only an error with %q", line, out, err, want)
		}
	}
}

func TestZipfKeysAreSkewedAndBelongToOneProcess(t *testing.T) {
	owners, draws := map[string]int{}, map[string]int{}
	for process := range catalog.Fleet {
		for _, name := range (request{size: process, name: "a"}).zipfNames() {
			if owner, ok := owners[name]; ok && owner != process {
				t.Fatalf("processes %d and %d both use %s", owner, process, name)
			}
			owners[name] = process
			draws[name]++
		}
	}
	if len(owners) < catalog.ZipfKeys*9/10 || len(owners) > catalog.ZipfKeys {
		t.Errorf("%d keys are used, want nearly %d", len(owners), catalog.ZipfKeys)
	}
	if ratio := float64(draws["a/0"]) / float64(draws["a/16"]); ratio < 13 || ratio > 21 {
		t.Errorf("key 0 is drawn %.1f times as often as key 16, want about 17", ratio)
	}
}
