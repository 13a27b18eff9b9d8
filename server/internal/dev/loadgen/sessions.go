package loadgen

import (
	"context"
	"time"
)

// SessionsReport holds the results of the Sessions scenario.
type SessionsReport struct {
	OpenSeconds float64 `json:"open_seconds"` // time taken to open all sessions
	Idle        bool    `json:"idle"`
	Lost        int64   `json:"lost"`
}

// runIdle keeps sessions alive and does nothing else.
func runIdle(ctx context.Context, c Config) (*Report, error) {
	clients, err := openClients(ctx, c)
	if err != nil {
		return nil, err
	}
	defer clients.close()
	clients.notifyOpen(c)

	w := &window{from: time.Now().Add(c.WarmUp)}
	w.until = w.from.Add(c.Duration)
	cpu := time.Duration(0)
	if sleepUntil(ctx, w.from) {
		startCPU := cpuTime()
		sleepUntil(ctx, w.until)
		cpu = cpuTime() - startCPU
	}
	w.truncate(time.Now())
	r := newReport(c)
	r.Outstanding = 0
	r.Generator.measure(cpu)
	r.setTotals(newRecorder(w, 1).totals(), w)
	r.Acquire, r.Release = nil, nil
	r.Sessions = clients.report(ctx, true)
	return r, nil
}

func (clients *clientSet) report(ctx context.Context, idle bool) *SessionsReport {
	return &SessionsReport{OpenSeconds: round3(clients.openTime.Seconds()), Idle: idle,
		Lost: clients.lostSessions(context.WithoutCancel(ctx))}
}
