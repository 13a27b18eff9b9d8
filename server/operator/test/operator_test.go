package test

import (
	"testing"
	"time"
)

// The other tests can end at any point of a restart.
func TestOperatorStopsWhileItStarts(t *testing.T) {
	t.Parallel()
	operator := env.StartOperator(t, env.Namespace(t))
	for delay := time.Millisecond; delay < time.Second; delay += delay / 4 {
		time.Sleep(delay)
		operator.Stop()
		operator.Start()
	}
}
