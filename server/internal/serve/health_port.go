package serve

import (
	"net/http"

	"github.com/holdfast-dev/holdfast/server/internal/rpc/admission"
)

// maxHealthConnections bounds the file descriptors that the health port can use (HF-10.6).
const maxHealthConnections = 32

// openHealthPort serves the health checks without TLS (HF-13.4). The responses have no body, because
// the reason for not being ready can include node IDs and addresses.
func (s *Server) openHealthPort() error {
	if s.config.HealthAddr == "" {
		return nil
	}
	listener, err := s.listen("health", s.config.HealthAddr)
	if err != nil {
		return err
	}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /healthz", func(http.ResponseWriter, *http.Request) {})
	mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, _ *http.Request) {
		if !s.Ready() {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	})
	s.startHTTPServer(s.config.withHostCheck(s.config.HealthAddr, mux), listener,
		admission.NewConnectionLimit("health", func() int64 { return maxHealthConnections }, admission.NewBudget(adminMemory), s.log))
	return nil
}
