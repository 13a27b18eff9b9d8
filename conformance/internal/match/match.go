// Package match compares what a driver reports with the expectations of a case or transcript. It ignores time bounds.
package match

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/holdfast-dev/holdfast/conformance/internal/scenario"
	pb "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/conformance/v1"
)

// Resolver returns the values that satisfy the condition field=text, where text may be a variable.
type Resolver func(field, text string) ([]string, error)

// Result checks the result of a command.
func Result(r *pb.Result, wants []scenario.Want, resolve Resolver) error {
	w := wants[0]
	want := w.Outcome
	switch {
	case want == "unavailable":
		if !r.GetFailure().GetUnavailable() {
			return fmt.Errorf("got %s, want %s", ResultText(r), want)
		}
	case want == "granted" || want == "ok" || !isReason(want):
		if r.GetReason() != "" {
			return fmt.Errorf("got %s, want %s", ResultText(r), want)
		}
	case !slices.Contains(strings.Split(want, "|"), r.GetReason()):
		return fmt.Errorf("got %s, want %s", ResultText(r), want)
	}
	if want == "granted" && !r.GetHandle().GetHeld() {
		return fmt.Errorf("acquire succeeded, but the handle is %s", ResultText(r))
	}
	if isRowType(want) {
		return Rows(r.GetRows(), wants, resolve)
	}
	return checkConditions(r, w.Conds, resolve)
}

// Handle checks the state of a handle against the expectation of a check step.
func Handle(h *pb.Handle, w scenario.Want, resolve Resolver) error {
	conds := maps.Clone(w.Conds)
	switch {
	case w.Outcome == "held" && !h.GetHeld(), w.Outcome == "lost" && (h.GetHeld() || h.GetLost() == ""),
		w.Outcome == "released" && (h.GetHeld() || h.GetLost() != ""):
		return fmt.Errorf("handle is %s; want %s", HandleText(h), w.Outcome)
	case w.Outcome == "lost":
		if want := conds["reason"]; want != "" && want != h.GetLost() {
			return fmt.Errorf("handle is %s; want loss reason %s", HandleText(h), want)
		}
		delete(conds, "reason")
	}
	return checkConditions(&pb.Result{Handle: h}, conds, resolve)
}

// Compare checks a comparison with =, !=, <, <=, > or >=. Only integers have an order.
func Compare(left, operator, right string) error {
	a, err1 := strconv.ParseInt(left, 10, 64)
	b, err2 := strconv.ParseInt(right, 10, 64)
	ok, known := map[string]bool{"=": left == right, "!=": left != right, "<": a < b, "<=": a <= b, ">": a > b, ">=": a >= b}[operator]
	switch {
	case !known:
		return fmt.Errorf("unknown operator %q: must be one of = != < <= > >=", operator)
	case operator != "=" && operator != "!=" && (err1 != nil || err2 != nil):
		return fmt.Errorf("%q and %q must both be integers", left, right)
	case !ok:
		return fmt.Errorf("%s %s %s is false", left, operator, right)
	}
	return nil
}

// IsTimeBound reports whether a condition constrains the timing of a result.
func IsTimeBound(name string) bool { return name == "within" || name == "after" || name == "before" }

// isRowType reports whether an expected outcome refers to rows.
func isRowType(outcome string) bool {
	return slices.Contains([]string{"lock", "holder", "waiter", "tombstone", "session", "step", "leader", "candidate", "row"}, outcome)
}

func isReason(outcome string) bool { return outcome == strings.ToUpper(outcome) }

// checkConditions evaluates all conditions on a result except time bounds.
func checkConditions(r *pb.Result, conds map[string]string, resolve Resolver) error {
	f := r.GetFailure()
	actual := map[string]string{
		"field": f.GetField(), "limit": f.GetLimit(), "lost": f.GetLost(),
		"position": strconv.Itoa(int(f.GetPosition())), "blockers": strconv.Itoa(len(f.GetBlockers())),
		"cycle": strconv.Itoa(len(f.GetCycle())), "unavailable": strconv.FormatBool(f.GetUnavailable()),
		"attempts": strconv.Itoa(int(r.GetAttempts())), "claims": claimsText(r.GetHandle()),
		"token": strconv.FormatInt(r.GetHandle().GetToken(), 10), "grant": strconv.FormatInt(r.GetHandle().GetGrantId(), 10),
		"session": strconv.FormatUint(r.GetHandle().GetSessionId(), 10), "ended": strconv.FormatBool(r.GetHandle().GetEnded()),
		"at-risk": strconv.FormatBool(r.GetHandle().GetAtRisk()), "has-retry-after": strconv.FormatBool(f.GetRetryAfterMs() > 0),
		"release-cause": r.GetHandle().GetReleaseCause(), "release-reason": r.GetHandle().GetReleaseReason(),
		"has-revoke-deadline": strconv.FormatBool(r.GetHandle().GetRevokeInMs() > 0),
		"slots":               slotsText(r.GetHandle()), "item": r.GetHandle().GetItem(),
	}
	for _, name := range slices.Sorted(maps.Keys(conds)) {
		if IsTimeBound(name) {
			continue
		}
		if kind, ok := strings.CutPrefix(name, "blocker-"); ok {
			if !anyCell(f.GetBlockers(), kind, conds[name]) {
				return fmt.Errorf("no blocker has %s=%s", kind, conds[name])
			}
			continue
		}
		if name == "mentions" {
			if !strings.Contains(r.GetMessage(), conds[name]) {
				return fmt.Errorf("message %q does not mention %q", r.GetMessage(), conds[name])
			}
			continue
		}
		if name == "has-field" {
			if f.GetField() == "" {
				return errors.New("error does not identify the invalid field")
			}
			continue
		}
		got, known := actual[name]
		if !known {
			return fmt.Errorf("unknown condition %q", name)
		}
		want, err := resolve(name, conds[name])
		if err != nil {
			return err
		}
		if !slices.Contains(want, got) {
			return fmt.Errorf("%s = %q, want %q", name, got, strings.Join(want, " or "))
		}
	}
	return nil
}

func anyCell(rows []*pb.Row, cell, value string) bool {
	return slices.ContainsFunc(rows, func(r *pb.Row) bool { return r.GetCells()[cell] == value })
}

// Rows checks that each expectation matches the required number of rows.
func Rows(rows []*pb.Row, wants []scenario.Want, resolve Resolver) error {
	for _, w := range wants {
		found := 0
		for _, r := range rows {
			match, err := matchRow(r, w, resolve)
			if err != nil {
				return err
			}
			if match {
				found++
			}
		}
		switch {
		case w.None && found > 0:
			return fmt.Errorf("found a matching %s row, want none:\n%s", w.Outcome, RowsText(rows))
		case w.Count > 0 && found != w.Count:
			return fmt.Errorf("found %d matching %s rows, want %d:\n%s", found, w.Outcome, w.Count, RowsText(rows))
		case !w.None && found == 0:
			return fmt.Errorf("found no matching %s row in:\n%s", w.Outcome, RowsText(rows))
		}
	}
	return nil
}

// matchRow reports whether a row satisfies w. A missing cell matches "0".
func matchRow(r *pb.Row, w scenario.Want, resolve Resolver) (bool, error) {
	cells := r.GetCells()
	if rowType := cells["what"]; rowType != w.Outcome && w.Outcome != "row" {
		return false, nil
	}
	for name, text := range w.Conds {
		if IsTimeBound(name) {
			continue
		}
		if cell, ok := strings.CutSuffix(name, "-matches"); ok {
			if matched, err := regexp.MatchString("^(?:"+text+")$", cells[cell]); !matched {
				return false, err
			}
			continue
		}
		want, err := resolve(name, text)
		if err != nil {
			return false, err
		}
		got := cells[name]
		if got == "" && slices.Contains(want, "0") {
			continue
		}
		if !slices.Contains(want, got) {
			return false, nil
		}
	}
	return true, nil
}

// Event reports whether a notification or a stream item satisfies w.
func Event(e *pb.Event, w scenario.Want, resolve Resolver) (bool, error) {
	switch e.GetKind() {
	case pb.EventKind_EVENT_KIND_LOST:
		return w.Outcome == "lost", nil
	case pb.EventKind_EVENT_KIND_AT_RISK:
		return w.Outcome == "at-risk", nil
	case pb.EventKind_EVENT_KIND_RELEASE_REQUESTED:
		return w.Outcome == "release-requested", nil
	case pb.EventKind_EVENT_KIND_ENDED:
		return w.Outcome == "ended", nil
	case pb.EventKind_EVENT_KIND_STEP:
		return w.Outcome == "stepped", nil
	case pb.EventKind_EVENT_KIND_ROW:
		return matchRow(e.GetRow(), w, resolve)
	}
	return false, nil
}
