package engine

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/internal/scenario"
	pb "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/conformance/v1"
)

// resultText formats a result for error messages and reports.
func resultText(r *pb.Result) string {
	if r == nil {
		return "no result (driver exited)"
	}
	var b strings.Builder
	switch {
	case r.GetReason() != "":
		b.WriteString(r.GetReason())
		if lost := r.GetFailure().GetLost(); lost != "" {
			fmt.Fprintf(&b, " (%s)", lost)
		}
		if r.GetMessage() != "" {
			fmt.Fprintf(&b, ": %s", r.GetMessage())
		}
	case r.GetHandle() != nil:
		b.WriteString(handleText(r.GetHandle()))
	default:
		b.WriteString("ok")
	}
	for _, row := range r.GetRows() {
		b.WriteString("\n            " + rowText(row))
	}
	return b.String()
}

func handleText(h *pb.Handle) string {
	text := "not held"
	if h.GetHeld() {
		text = "held"
	}
	if h.GetLost() != "" {
		text = "lost (" + h.GetLost() + ")"
	}
	return fmt.Sprintf("%s, token %d, %s", text, h.GetToken(), claimsText(h))
}

func claimsText(h *pb.Handle) string {
	var claims []string
	for _, c := range h.GetClaims() {
		if c.GetTake() > 0 {
			claims = append(claims, fmt.Sprintf("%s:%d/%d", c.GetName(), c.GetTake(), c.GetPermits()))
		} else {
			claims = append(claims, c.GetName()+":"+c.GetMode())
		}
	}
	slices.Sort(claims)
	return strings.Join(claims, ",")
}

func slotsText(h *pb.Handle) string {
	var slots []string
	for _, slot := range h.GetSlots() {
		slots = append(slots, fmt.Sprint(slot))
	}
	return strings.Join(slots, ",")
}

func rowText(r *pb.Row) string {
	cells := r.GetCells()
	var parts []string
	for _, name := range slices.Sorted(maps.Keys(cells)) {
		if name != "cursor" {
			parts = append(parts, name+"="+cells[name])
		}
	}
	return strings.Join(parts, " ")
}

// checkResult compares a driver's result with the expectation of a step.
func (ex *execution) checkResult(a *actor, r *pb.Result, took time.Duration, wants []scenario.Want) error {
	w := wants[0]
	if r == nil {
		return errors.New("driver exited: " + a.driver.LogTail())
	}
	if r.GetReason() == "UNSUPPORTED" {
		return UnsupportedError{a.variant}
	}
	if a.identity != nil && a.identity.revealedIn(r.GetMessage()) {
		return errors.New("the error message contains a token")
	}
	want := w.Outcome
	switch {
	case want == "unavailable":
		if !r.GetFailure().GetUnavailable() {
			return fmt.Errorf("got %s, want %s", resultText(r), want)
		}
	case want == "granted" || want == "ok" || !isReason(want):
		if r.GetReason() != "" {
			return fmt.Errorf("got %s, want %s", resultText(r), want)
		}
	case !slices.Contains(strings.Split(want, "|"), r.GetReason()):
		return fmt.Errorf("got %s, want %s", resultText(r), want)
	}
	if want == "granted" && !r.GetHandle().GetHeld() {
		return fmt.Errorf("acquire succeeded, but the handle is %s", resultText(r))
	}
	if err := ex.checkTiming(took, w.Conds); err != nil {
		return err
	}
	if len(r.GetRows()) > 0 || isRowType(want) {
		return nil // checkRows evaluates the conditions
	}
	return ex.checkConditions(r, w.Conds)
}

// isTimeBound reports whether a condition constrains the timing of a result.
func isTimeBound(name string) bool { return name == "within" || name == "after" || name == "before" }

// isRowType reports whether an expected outcome refers to rows.
func isRowType(outcome string) bool {
	return slices.Contains([]string{"lock", "holder", "waiter", "tombstone", "session", "step", "leader", "candidate", "row"}, outcome)
}

func isReason(outcome string) bool { return outcome == strings.ToUpper(outcome) }

func (ex *execution) checkTiming(took time.Duration, conds map[string]string) error {
	if text, ok := conds["after"]; ok && took < scenario.Duration(text)-clockResolution {
		return fmt.Errorf("took %s, want at least %s", round(took), text)
	}
	if text, ok := conds["before"]; ok && took >= scenario.Duration(text) {
		return fmt.Errorf("took %s, want less than %s", round(took), text)
	}
	if text, ok := conds["within"]; ok && took > ex.scaled(scenario.Duration(text)) {
		return fmt.Errorf("took %s, want at most %s", round(took), ex.scaled(scenario.Duration(text)))
	}
	return nil
}

func round(d time.Duration) time.Duration { return d.Round(time.Millisecond / 10) }

// checkConditions evaluates all conditions on a result except time bounds.
func (ex *execution) checkConditions(r *pb.Result, conds map[string]string) error {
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
		if isTimeBound(name) {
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
		want, err := ex.resolve(name, conds[name])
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

// checkRows checks that each expectation matches the required number of rows.
func (ex *execution) checkRows(rows []*pb.Row, wants []scenario.Want) error {
	for _, w := range wants {
		found := 0
		for _, r := range rows {
			match, err := ex.matchRow(r, w)
			if err != nil {
				return err
			}
			if match {
				found++
			}
		}
		switch {
		case w.None && found > 0:
			return fmt.Errorf("found a matching %s row, want none:\n%s", w.Outcome, rowsText(rows))
		case w.Count > 0 && found != w.Count:
			return fmt.Errorf("found %d matching %s rows, want %d:\n%s", found, w.Outcome, w.Count, rowsText(rows))
		case !w.None && found == 0:
			return fmt.Errorf("found no matching %s row in:\n%s", w.Outcome, rowsText(rows))
		}
	}
	return nil
}

func rowsText(rows []*pb.Row) string {
	var lines []string
	for _, r := range rows {
		lines = append(lines, "            "+rowText(r))
	}
	return strings.Join(lines, "\n")
}

// matchRow reports whether a row satisfies w. A missing cell matches "0".
func (ex *execution) matchRow(r *pb.Row, w scenario.Want) (bool, error) {
	cells := r.GetCells()
	if rowType := cells["what"]; rowType != w.Outcome && w.Outcome != "row" {
		return false, nil
	}
	for name, text := range w.Conds {
		if isTimeBound(name) {
			continue
		}
		if cell, ok := strings.CutSuffix(name, "-matches"); ok {
			if matched, err := regexp.MatchString("^(?:"+text+")$", cells[cell]); !matched {
				return false, err
			}
			continue
		}
		want, err := ex.resolve(name, text)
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
