package serve

import (
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/journal/lockorder"
	"github.com/holdfast-dev/holdfast/server/internal/journal/stats"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode"
)

// statsObserver feeds the lock statistics and the lock-level metrics. The zero value does nothing.
type statsObserver struct {
	recorder *stats.Recorder     // nil if statistics are disabled
	order    *lockorder.Recorder // nil if statistics are disabled
	metrics  *stats.Metrics
}

func (s *Server) newStatsObserver() statsObserver {
	o := statsObserver{metrics: stats.NewMetrics(s.metrics.Registry())}
	if !s.config.DisableStats {
		o.recorder, o.order = stats.NewRecorder(), &lockorder.Recorder{}
	}
	return o
}

func (o statsObserver) restored() {
	if o.recorder != nil {
		o.recorder.Restored(time.Now())
	}
}

func (o statsObserver) applied(a *raftnode.Applied) {
	if o.recorder != nil {
		o.recorder.Applied(a.Appended, a.Commands, &a.Effects)
		o.order.Applied(a.Appended, a.Effects.Orders)
	}
	if o.metrics != nil && !a.SkipBlockers { // only the process that proposed an entry counts it
		o.metrics.Applied(a.Commands, &a.Effects)
	}
}
