package watch

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"github.com/holdfast-dev/holdfast/server/internal/journal"
	"github.com/holdfast-dev/holdfast/server/internal/lockname"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// feed applies synthetic entries to a hub.
type feed struct {
	*testing.T
	*Hub
	index uint64
}

func newFeed(t *testing.T, cfg Config) *feed {
	f := &feed{T: t, Hub: New(cfg)}
	f.batch(&lockcmd.Bootstrap{ClusterID: "c1"})
	return f
}

// batch applies an entry with the given events. The command may be nil.
func (f *feed) batch(command lockcmd.Command, events ...lockcmd.Event) {
	f.index++
	a := &journal.Entry{Effects: lockcmd.Effects{Index: f.index, Time: int64(f.index) * 10, Events: events}}
	if command != nil {
		a.Commands = []lockcmd.Command{command}
		a.Effects.Results = []lockcmd.Result{{Outcome: lockcmd.Done}}
	}
	f.Applied(a)
}

func (f *feed) events(events ...lockcmd.Event) { f.batch(nil, events...) }

func outcomeOf(session lockcmd.SessionID, request uint64, names ...string) lockcmd.Event {
	e := lockcmd.Event{
		Kind: lockcmd.EventOutcome, Namespace: "default", Session: session, Request: request,
		Outcome: lockcmd.Granted,
	}
	for _, name := range names {
		e.Claims = append(e.Claims, lockcmd.Claim{Name: name, Mode: lockcmd.X})
	}
	return e
}

func grantedAt(names ...string) lockcmd.Event {
	e := outcomeOf(1, 1, names...)
	e.Kind = lockcmd.EventGranted
	return e
}

func (f *feed) session(id lockcmd.SessionID, cursor string) *Subscription {
	f.Helper()
	s, err := f.Session(id, cursor)
	if err != nil {
		f.Fatal(err)
	}
	return s
}

func (f *feed) prefix(prefix, cursor string) *Subscription {
	f.Helper()
	s, err := f.Prefix("default", prefix, cursor)
	if err != nil {
		f.Fatal(err)
	}
	return s
}

func requests(items []Item) (ids []uint64) {
	for _, i := range items {
		ids = append(ids, i.Event.Request)
	}
	return ids
}

func firstNames(items []Item) (names []string) {
	for _, i := range items {
		names = append(names, i.Event.Claims[0].Name)
	}
	return names
}

func wantErr(t *testing.T, s *Subscription, want error) {
	t.Helper()
	for {
		items, err := next(t.Context(), s)
		if err == nil {
			t.Logf("read %d events before the error", len(items))
			continue
		}
		if !errors.Is(err, want) {
			t.Fatalf("error = %v, want %v", err, want)
		}
		return
	}
}

func TestSessionSubscriptionFiltersEvents(t *testing.T) {
	f := newFeed(t, Config{})
	s := f.session(7, "")
	defer s.Close()
	released := grantedAt("x")
	released.Kind, released.Session, released.Ended = lockcmd.EventGrantEnded, 7, lockcmd.Released
	expired := released
	expired.Ended, expired.Request = lockcmd.LeaseExpired, 2
	other := outcomeOf(8, 3, "x")
	end := lockcmd.Event{Kind: lockcmd.EventSessionEnded, Namespace: "default", Session: 7, Request: 9}
	f.events(outcomeOf(7, 1, "x"), released, expired, other)
	f.events(end)
	items := drain(t, s)
	if got := requests(items); !slices.Equal(got, []uint64{1, 2, 9}) {
		t.Errorf("requests = %v, want [1 2 9]", got)
	}
	if items[0].Time != 20 || items[2].Time != 30 || items[0].Incarnation.ClusterID != "c1" {
		t.Errorf("wrong time or cluster ID; first item: %+v", items[0])
	}
}

// HF-1.3
func TestPrefixMatchesWholeSegments(t *testing.T) {
	f := newFeed(t, Config{})
	all, orders, one := f.prefix("", ""), f.prefix("orders", ""), f.prefix("orders/42", "")
	otherNamespace, err := f.Prefix("other", "", "")
	if err != nil {
		t.Fatal(err)
	}
	names := []string{"orders", "orders/42", "orders/42/line", "orders/421", "ordersx", "a/orders/42"}
	for _, name := range names {
		f.events(grantedAt(name))
	}
	f.events(grantedAt("a", "orders/42", "orders/42/line", "orders/43"))
	for _, c := range []struct {
		s    *Subscription
		want []string
	}{
		{all, append(slices.Clone(names), "a")},
		{orders, []string{"orders", "orders/42", "orders/42/line", "orders/421", "a"}},
		{one, []string{"orders/42", "orders/42/line", "a"}},
		{otherNamespace, nil},
	} {
		if got := firstNames(drain(t, c.s)); !slices.Equal(got, c.want) {
			t.Errorf("prefix %q: got %v, want %v", c.s.prefix, got, c.want)
		}
		again, err := f.Prefix(c.s.namespace, c.s.prefix, f.startCursor())
		if err != nil {
			t.Fatal(err)
		}
		if got := firstNames(drain(t, again)); !slices.Equal(got, c.want) {
			t.Errorf("prefix %q, resumed from a cursor: got %v, want %v", c.s.prefix, got, c.want)
		}
	}
}

func (f *feed) startCursor() string { return f.incarnation.cursor(position{}) }

func TestDeadlockEventMatchesNamesInCycle(t *testing.T) {
	f := newFeed(t, Config{})
	s, other := f.prefix("b", ""), f.prefix("c", "")
	f.events(lockcmd.Event{
		Kind: lockcmd.EventDeadlock, Namespace: "default",
		Cycle: []lockcmd.CycleStep{{Name: "a/1"}, {Name: "b/2"}},
	})
	if len(drain(t, s)) != 1 || len(drain(t, other)) != 0 {
		t.Error("want one event for prefix b and none for prefix c")
	}
}

// HF-9.3
func TestResumeFromCursor(t *testing.T) {
	f := newFeed(t, Config{})
	s := f.session(7, "")
	f.events(outcomeOf(7, 1), outcomeOf(7, 2), outcomeOf(8, 1), outcomeOf(7, 3))
	first := drain(t, s)[0] // the stream breaks after one message
	s.Close()
	f.events(outcomeOf(7, 4))
	s = f.session(7, first.Cursor())
	defer s.Close()
	f.events(outcomeOf(7, 5))
	if got := requests(drain(t, s)); !slices.Equal(got, []uint64{2, 3, 4, 5}) {
		t.Errorf("requests = %v, want [2 3 4 5]", got)
	}
	if got := requests(drain(t, f.session(7, s.Cursor()))); got != nil {
		t.Errorf("requests after the latest cursor = %v, want none", got)
	}
}

func TestResumeOnLaggingNodeSkipsDeliveredEvents(t *testing.T) {
	ahead, behind := newFeed(t, Config{}), newFeed(t, Config{})
	s := ahead.session(7, "")
	for i := range uint64(3) {
		ahead.events(outcomeOf(7, i))
	}
	behind.events(outcomeOf(7, 0))
	cursor := drain(t, s)[1].Cursor()
	s = behind.session(7, cursor)
	behind.events(outcomeOf(7, 1))
	behind.events(outcomeOf(7, 2))
	if got := requests(drain(t, s)); !slices.Equal(got, []uint64{2}) {
		t.Errorf("requests = %v, want [2]", got)
	}
}

func TestIdleCursorAdvances(t *testing.T) {
	f := newFeed(t, Config{MaxEvents: 16})
	s := f.session(7, "")
	for range 100 {
		f.events(outcomeOf(8, 1))
	}
	if _, err := f.Session(7, s.Cursor()); err != nil {
		t.Errorf("resume from a fresh cursor: %v", err)
	}
}

func TestSlowReaderGetsErrCompacted(t *testing.T) {
	for _, cfg := range []Config{{MaxEvents: 64}, {MaxBytes: 64 * 80}} {
		f := newFeed(t, cfg)
		slow, idle := f.session(7, ""), f.session(9, "")
		locks := f.prefix("orders", "")
		f.events(outcomeOf(7, 1, "orders/1"))
		cursor := f.startCursor()
		for i := range uint64(1000) {
			f.events(outcomeOf(7, i, "orders/1"))
		}
		if n := f.sessionEvents.to - f.sessionEvents.from; n > 80 {
			t.Errorf("ring retains %d events, want at most 80", n)
		}
		wantErr(t, slow, ErrCompacted)
		wantErr(t, slow, ErrCompacted)
		wantErr(t, locks, ErrCompacted)
		if got := drain(t, idle); len(got) != 0 {
			t.Errorf("idle subscription got %v, want no events", got)
		}
		if _, err := f.Session(7, cursor); !errors.Is(err, ErrCompacted) {
			t.Errorf("old cursor: got %v, want ErrCompacted", err)
		}
		f.events(outcomeOf(9, 5))
		if got := requests(drain(t, idle)); !slices.Equal(got, []uint64{5}) {
			t.Errorf("idle subscription got %v, want [5]", got)
		}
	}
}

func TestLockEventsDoNotEvictSessionEvents(t *testing.T) {
	f := newFeed(t, Config{MaxEvents: 64})
	s := f.session(7, "")
	cursor := s.Cursor()
	s.Close()
	f.events(outcomeOf(7, 1, "orders/1"))
	for range 1000 {
		f.events(grantedAt("orders/1"))
	}
	if got := requests(drain(t, f.session(7, cursor))); !slices.Equal(got, []uint64{1}) {
		t.Errorf("requests = %v, want [1]", got)
	}
}

func TestSnapshotRestoreCompactsSubscriptions(t *testing.T) {
	f := newFeed(t, Config{})
	live, behind := f.session(7, ""), f.session(7, f.startCursor())
	cursor := live.Cursor()
	f.Restored(journal.Snapshot{ClusterID: "c1", Epoch: 0, Index: 500})
	wantErr(t, live, ErrCompacted)
	wantErr(t, behind, ErrCompacted)
	if _, err := f.Session(7, cursor); !errors.Is(err, ErrCompacted) {
		t.Errorf("error = %v, want ErrCompacted", err)
	}
	fresh := f.session(7, "") // shares its topic with an invalidated subscription
	f.index = 500
	f.events(outcomeOf(7, 1))
	if got := requests(drain(t, fresh)); !slices.Equal(got, []uint64{1}) {
		t.Errorf("requests = %v, want [1]", got)
	}
	if got := requests(drain(t, f.session(7, f.incarnation.cursor(position{500, endOfEntry})))); !slices.Equal(got, []uint64{1}) {
		t.Errorf("requests after the snapshot index = %v, want [1]", got)
	}
}

func TestCloseEndsSubscriptions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFeed(t, Config{})
		s, catchingUp := f.session(7, ""), f.session(7, f.startCursor())
		done := make(chan error)
		go func() {
			_, err := next(t.Context(), s)
			done <- err
		}()
		synctest.Wait()
		f.Hub.Close()
		if err := <-done; !errors.Is(err, ErrClosed) {
			t.Errorf("error = %v, want ErrClosed", err)
		}
		wantErr(t, catchingUp, ErrClosed)
		if _, err := f.Session(7, ""); !errors.Is(err, ErrClosed) {
			t.Errorf("error = %v, want ErrClosed", err)
		}
	})
}

func TestDetachKeepsOtherSubscriptions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFeed(t, Config{})
		var subs []*Subscription
		for range 6 {
			subs = append(subs, f.prefix("a", ""))
		}
		for _, i := range []int{0, 5, 3} { // the first, the one swapped into its slot, and the last
			subs[i].Close()
		}
		var wg sync.WaitGroup
		for _, i := range []int{1, 2, 4} {
			wg.Go(func() {
				defer subs[i].Close()
				if items, err := next(t.Context(), subs[i]); err != nil || len(items) != 1 {
					t.Errorf("subscription %d got %v, %v", i, items, err)
				}
			})
		}
		synctest.Wait()
		f.events(grantedAt("a/b"))
		wg.Wait()
		if len(f.Hub.prefixes) != 0 {
			t.Errorf("leaked topics: %v", f.Hub.prefixes)
		}
	})
}

func TestOnlyMatchingSubscriptionsAreWoken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFeed(t, Config{})
		const sessions = 1000
		woken := make([]int, sessions)
		ctx, cancel := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		for i := range woken {
			s := f.session(lockcmd.SessionID(i+1), "")
			wg.Go(func() {
				defer s.Close()
				for {
					items, err := next(ctx, s)
					if err != nil {
						return
					}
					woken[i] += len(items)
				}
			})
		}
		synctest.Wait()
		event := outcomeOf(5, 1)
		if found := f.Hub.sessions[event.Session]; found == nil || len(found.subs) != 1 {
			t.Errorf("with %d sessions, topic = %+v, want one subscription", sessions, found)
		}
		f.events(event)
		synctest.Wait()
		cancel()
		wg.Wait()
		if woken[4] != 1 {
			t.Errorf("session 5 read %d events, want 1", woken[4])
		}
		if len(f.Hub.sessions) != 0 {
			t.Errorf("leaked %d topics", len(f.Hub.sessions))
		}
	})
}

// If Wait is cancelled just as it is woken, the wakeup stays in the channel. The next wakeup must
// not block the apply goroutine.
func TestStaleWakeupDoesNotBlockApply(t *testing.T) {
	f := newFeed(t, Config{})
	s := f.session(7, "")
	cancelled, cancel := context.WithCancel(t.Context())
	cancel()
	for i := range uint64(10) {
		if _, err := next(cancelled, s); !errors.Is(err, context.Canceled) && err != nil {
			t.Fatal(err)
		}
		f.events(outcomeOf(7, i))
		if err := s.read(new(readBuffer)); err != nil {
			t.Fatal(err)
		}
		if err := s.read(new(readBuffer)); err != nil { // asleep again, with a wakeup pending
			t.Fatal(err)
		}
		f.events(outcomeOf(7, i))
	}
}

// Readers disconnect and resume while events arrive. Each must receive exactly its events, in
// order, or ErrCompacted.
func TestConcurrentReadersSeeNoSilentGaps(t *testing.T) {
	for seed := range uint64(30) {
		synctest.Test(t, func(t *testing.T) {
			rng := rand.New(rand.NewPCG(seed, 3))
			f := newFeed(t, Config{MaxEvents: 100 + rng.IntN(400)})
			var log []lockcmd.Event
			var mu sync.Mutex
			compacted, complete := 0, 0
			var wg sync.WaitGroup
			ctx, cancel := context.WithCancel(t.Context())
			for i := range 20 {
				delayMillis := rng.IntN(20)
				resumeEvery := rng.IntN(10) + 1
				wg.Go(func() {
					lost, got, from := f.reader(ctx, i, delayMillis, resumeEvery)
					mu.Lock()
					defer mu.Unlock()
					if lost {
						compacted++
						return
					}
					complete++
					var want []string
					for _, e := range log {
						if e.At.Entry >= from && readerMatches(i, &e) {
							want = append(want, fmt.Sprint(e.At))
						}
					}
					if !slices.Equal(got, want) {
						t.Errorf("seed %d, reader %d: %d events, want %d", seed, i, len(got), len(want))
					}
				})
			}
			synctest.Wait()
			for range 600 {
				var batch []lockcmd.Event
				for n := range rng.IntN(4) {
					e := outcomeOf(lockcmd.SessionID(rng.IntN(5)), 1, fmt.Sprintf("a/%d/x", rng.IntN(5)))
					e.At = lockcmd.Index{Entry: f.index + 1, Offset: uint32(n)}
					batch = append(batch, e)
				}
				log = append(log, batch...)
				f.events(batch...)
				time.Sleep(time.Duration(rng.IntN(1000)) * time.Microsecond)
			}
			time.Sleep(time.Second)
			cancel()
			wg.Wait()
			if complete == 0 {
				t.Errorf("seed %d: all %d readers were compacted", seed, compacted)
			}
		})
	}
}

func readerMatches(reader int, e *lockcmd.Event) bool {
	if reader%2 == 0 {
		return e.Session == lockcmd.SessionID(1+reader%4)
	}
	return lockname.InSubtree(e.Claims[0].Name, fmt.Sprintf("a/%d", reader%5))
}

// reader reads until ctx ends. After every resumeEvery reads, it disconnects for delayMillis and
// resumes from a cursor.
func (f *feed) reader(ctx context.Context, kind, delayMillis, resumeEvery int) (lost bool, got []string, from uint64) {
	subscribe := func(cursor string) (*Subscription, error) {
		if kind%2 == 0 {
			return f.Session(lockcmd.SessionID(1+kind%4), cursor)
		}
		return f.Prefix("default", fmt.Sprintf("a/%d", kind%5), cursor)
	}
	s, err := subscribe("")
	from = s.seen.index + 1
	for n := 1; err == nil; n++ {
		var items []Item
		items, err = next(ctx, s)
		for _, item := range items {
			got = append(got, fmt.Sprint(item.Event.At))
		}
		if err == nil && n%resumeEvery == 0 {
			cursor := s.Cursor()
			if kind%3 == 0 {
				cursor = items[len(items)-1].Cursor()
			}
			s.Close()
			time.Sleep(time.Duration(delayMillis) * time.Millisecond)
			s, err = subscribe(cursor)
		}
	}
	if s != nil {
		s.Close()
	}
	return errors.Is(err, ErrCompacted), got, from
}
