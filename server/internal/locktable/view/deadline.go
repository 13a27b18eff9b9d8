package view

import (
	"math"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/state"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// NextChange returns the earliest cluster time at which the table may change without a command, provided that the
// given sessions are renewed. It is at most the current time if work is pending, and math.MaxInt64 if there is no
// deadline. It examines every timer.
func NextChange(t locktable.Table, renewed func(lockcmd.SessionID) bool) lockcmd.Millis {
	st := locktable.StateOf(t)
	if st.HasBacklog() {
		return t.Time()
	}
	next := lockcmd.Millis(math.MaxInt64)
	if st.InGrace() {
		next = st.Globals.GraceEnd
	}
	for _, timer := range st.Deadlines {
		if timer.At < next && (timer.Kind != state.SessionTimer || !renewed(lockcmd.SessionID(timer.ID.Entry))) {
			next = timer.At
		}
	}
	return next
}
