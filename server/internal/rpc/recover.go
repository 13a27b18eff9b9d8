package rpc

import v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"

// recovered runs work and turns a panic into an INTERNAL error; it returns nil if there was none.
// connect.WithRecover covers only the handler's goroutine, so every other goroutine that works on
// a request must use it.
func (s *Services) recovered(name string, work func()) (internal *v1.Error) {
	defer func() {
		if cause := recover(); cause != nil {
			_ = s.panicked(name, cause)
			internal = fail(v1.ErrorReason_ERROR_REASON_INTERNAL)
		}
	}()
	work()
	return nil
}
