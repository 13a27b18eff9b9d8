package serve

import (
	"net/http"

	"github.com/holdfast-dev/holdfast/server/internal/policy"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/guard"
)

// openGuard sets up authentication and access control. It runs before discovery, which already serves
// the client port.
func (s *Server) openGuard() error {
	if err := s.openAuthenticator(); err != nil {
		return err
	}
	config := guard.Config{State: s.authState.Watch, OnDenied: s.onDenied}
	if s.config.Authenticate {
		config.Authenticator = s.authenticator
	}
	s.guard = guard.New(config)
	return nil
}

// onDenied receives every denial that is made outside the lock table. It must not block, and can run
// before the node is open.
func (s *Server) onDenied(d guard.Denial) {
	s.auditDenial(d)
	s.log.Debug("request denied", "principal", d.Identity.Principal, "remote", d.RemoteAddr, "method", d.Method, "reason", d.Reason)
}

// requireAction protects a handler on the admin port (HF-15.12).
func (s *Server) requireAction(action policy.Action, next http.HandlerFunc) http.HandlerFunc {
	if !s.config.Authenticate {
		return next
	}
	return func(w http.ResponseWriter, r *http.Request) {
		if !s.opened.Load() { // The admin port starts before the guard exists.
			http.Error(w, "node is starting", http.StatusServiceUnavailable)
			return
		}
		s.guard.Require(action, next)(w, r)
	}
}
