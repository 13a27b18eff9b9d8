package serve

import (
	"fmt"
	"net/http"
	"net/http/pprof"

	"github.com/holdfast-dev/holdfast/server/internal/policy"
)

// adminHandler serves health checks, metrics and profiles. /healthz succeeds even while the node is
// loading its data or waiting for a cluster, so that a liveness probe does not kill a slow start.
func (s *Server) adminHandler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /healthz", func(w http.ResponseWriter, _ *http.Request) {
		_, _ = fmt.Fprintln(w, "ok") // fails only if the client has disconnected
	})
	mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, _ *http.Request) {
		if reason := s.notReadyReason(); reason != "" {
			http.Error(w, reason, http.StatusServiceUnavailable)
			return
		}
		_, _ = fmt.Fprintln(w, "ok")
	})
	if s.config.PublicMetrics {
		mux.HandleFunc("GET /metrics", s.serveMetrics)
	} else {
		mux.HandleFunc("GET /metrics", s.requireAction(policy.Monitor, s.serveMetrics))
	}
	if !s.config.Pprof {
		return mux
	}
	mux.HandleFunc("GET /debug/pprof/", s.requireAction(policy.Operate, pprof.Index))
	mux.HandleFunc("GET /debug/pprof/cmdline", s.requireAction(policy.Operate, pprof.Cmdline))
	mux.HandleFunc("GET /debug/pprof/profile", s.requireAction(policy.Operate, pprof.Profile))
	mux.HandleFunc("GET /debug/pprof/symbol", s.requireAction(policy.Operate, pprof.Symbol))
	mux.HandleFunc("GET /debug/pprof/trace", s.requireAction(policy.Operate, pprof.Trace))
	return mux
}

func (s *Server) serveMetrics(w http.ResponseWriter, r *http.Request) {
	if !s.opened.Load() {
		http.Error(w, s.notReadyReason(), http.StatusServiceUnavailable)
		return
	}
	s.metrics.Handler().ServeHTTP(w, r)
}
