package gocronlock_test

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/go-co-op/gocron/v2"
	"github.com/google/uuid"
	"github.com/jonboulle/clockwork"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/adaptertest"
)

func TestMain(m *testing.M) {
	slog.SetDefault(slog.New(slog.NewTextHandler(&logs, nil)))
	adaptertest.Main(m, `locks: [{namespace: default, prefix: limited, max_hold: 1h}, {namespace: default, prefix: brief, max_hold: 6s}]`)
}

var must = adaptertest.Must

// logs records the output of the default logger.
var logs logBuffer

type logBuffer struct {
	mu   sync.Mutex
	text strings.Builder
}

func (b *logBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.text.Write(p)
	return os.Stderr.Write(p)
}

func wantLogged(t *testing.T, name string, want bool) {
	t.Helper()
	logs.mu.Lock()
	defer logs.mu.Unlock()
	if got := strings.Contains(logs.text.String(), name); got != want {
		t.Errorf("%s is logged: got %v, want %v", name, got, want)
	}
}

func wantError(t *testing.T, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Fatalf("got %v, want %v", got, want)
	}
}

func awaitRelease(t *testing.T, c *holdfast.Client, name string) {
	t.Helper()
	adaptertest.WaitFor(t, "the release of "+name, func() bool { return len(adaptertest.Holders(t, c, name)) == 0 })
}

// endMinHold stands in for the passing of a long minimum hold.
func endMinHold(t *testing.T, c *holdfast.Client, name string) {
	t.Helper()
	info, err := c.GetLock(t.Context(), name)
	must(t, err)
	if len(info.Tombstones) != 1 {
		t.Fatalf("got tombstones %+v, want one", info.Tombstones)
	}
	must(t, c.Admin().ClearTombstone(t.Context(), name, info.Tombstones[0].GrantID))
}

// host is a scheduler with its own clock and an hourly job named "report".
type host struct {
	gocron.Scheduler
	clock    *clockwork.FakeClock
	statuses monitor
}

// startHost starts a scheduler whose clock shows 11:59 plus skew.
func startHost(t *testing.T, skew time.Duration, option gocron.SchedulerOption, task func(context.Context) error) *host {
	t.Helper()
	h := &host{clock: clockwork.NewFakeClockAt(time.Date(2030, 1, 1, 11, 59, 0, 0, time.UTC).Add(skew)), statuses: make(monitor, 16)}
	var err error
	h.Scheduler, err = gocron.NewScheduler(option, gocron.WithClock(h.clock), gocron.WithLocation(time.UTC), gocron.WithMonitor(h.statuses))
	must(t, err)
	_, err = h.NewJob(gocron.CronJob("0 * * * *", false), gocron.NewTask(task), gocron.WithName("report"))
	must(t, err)
	h.Start()
	t.Cleanup(func() { must(t, h.Shutdown()) })
	return h
}

// advance moves the clocks of all hosts forward, once they have scheduled their next runs.
func advance(t *testing.T, d time.Duration, hosts ...*host) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), adaptertest.Timeout)
	defer cancel()
	for _, h := range hosts {
		must(t, h.clock.BlockUntilContext(ctx, 1))
		h.clock.Advance(d)
	}
}

// want checks the result of the host's next run.
func (h *host) want(t *testing.T, want gocron.JobStatus) {
	t.Helper()
	if got := adaptertest.Receive(t, "a run", h.statuses); got != want {
		t.Fatalf("got status %q, want %q", got, want)
	}
}

type monitor chan gocron.JobStatus

func (m monitor) IncrementJob(_ uuid.UUID, _ string, _ []string, status gocron.JobStatus) {
	m <- status
}

func (monitor) RecordJobTiming(_, _ time.Time, _ uuid.UUID, _ string, _ []string) {}

func succeed(context.Context) error { return nil }

// skewCases has the result on a host whose clock is behind. Without a minimum hold, the job runs twice.
var skewCases = map[string]struct {
	minHold time.Duration
	want    gocron.JobStatus
}{
	"minimum hold": {5 * time.Minute, gocron.Skip},
	"control":      {0, gocron.Success},
}
