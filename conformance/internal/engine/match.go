package engine

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/internal/story"
	pb "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/conformance/v1"
)

// told is a result as text, for failures and reports.
func told(r *pb.Result) string {
	if r == nil {
		return "nothing: the driver has ended"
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
		claims = append(claims, c.GetName()+":"+c.GetMode())
	}
	slices.Sort(claims)
	return strings.Join(claims, ",")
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

// judge compares the result of a call with what the story wants.
func (p *play) judge(a *actor, r *pb.Result, took time.Duration, wants []story.Want) error {
	w := wants[0]
	if r == nil {
		return errors.New("the driver ended: " + a.t.LogTail())
	}
	if r.GetReason() == "UNSUPPORTED" {
		return Unsupported{a.role}
	}
	want := w.Word
	switch {
	case want == "unavailable":
		if !r.GetFailure().GetUnavailable() {
			return fmt.Errorf("got %s", told(r))
		}
	case want == "granted" || want == "ok" || !isReason(want):
		if r.GetReason() != "" {
			return fmt.Errorf("got %s", told(r))
		}
	case !slices.Contains(strings.Split(want, "|"), r.GetReason()):
		return fmt.Errorf("got %s", told(r))
	}
	if want == "granted" && !r.GetHandle().GetHeld() {
		return fmt.Errorf("it was granted, but its handle is %s", told(r))
	}
	if err := p.judgeTime(took, w.Conds); err != nil {
		return err
	}
	if len(r.GetRows()) > 0 || isRow(want) {
		return nil // the conditions are about rows
	}
	return p.judgeConds(r, w.Conds)
}

// isTime says whether a condition is about when it came.
func isTime(name string) bool { return name == "within" || name == "after" || name == "before" }

// isRow says whether an outcome is about rows.
func isRow(word string) bool {
	return slices.Contains([]string{"lock", "holder", "waiter", "tombstone", "session", "step", "leader", "row"}, word)
}

func isReason(word string) bool { return word == strings.ToUpper(word) }

func (p *play) judgeTime(took time.Duration, conds map[string]string) error {
	if text, ok := conds["after"]; ok && took < story.Duration(text)-grain {
		return fmt.Errorf("it came after %s, and must not come before %s", round(took), text)
	}
	if text, ok := conds["before"]; ok && took >= story.Duration(text) {
		return fmt.Errorf("it came after %s, and must come before %s", round(took), text)
	}
	if text, ok := conds["within"]; ok && took > p.scaled(story.Duration(text)) {
		return fmt.Errorf("it came after %s, and has %s", round(took), p.scaled(story.Duration(text)))
	}
	return nil
}

func round(d time.Duration) time.Duration { return d.Round(time.Millisecond / 10) }

// judgeConds compares the rest of a call's conditions.
func (p *play) judgeConds(r *pb.Result, conds map[string]string) error {
	f := r.GetFailure()
	have := map[string]string{
		"field": f.GetField(), "limit": f.GetLimit(), "lost": f.GetLost(),
		"position": strconv.Itoa(int(f.GetPosition())), "blockers": strconv.Itoa(len(f.GetBlockers())),
		"cycle": strconv.Itoa(len(f.GetCycle())), "unavailable": strconv.FormatBool(f.GetUnavailable()),
		"attempts": strconv.Itoa(int(r.GetAttempts())), "claims": claimsText(r.GetHandle()),
		"token": strconv.FormatInt(r.GetHandle().GetToken(), 10), "grant": strconv.FormatInt(r.GetHandle().GetGrantId(), 10),
		"session": strconv.FormatUint(r.GetHandle().GetSessionId(), 10), "ended": strconv.FormatBool(r.GetHandle().GetEnded()),
		"at-risk": strconv.FormatBool(r.GetHandle().GetAtRisk()),
	}
	for _, name := range slices.Sorted(maps.Keys(conds)) {
		if isTime(name) {
			continue
		}
		if kind, ok := strings.CutPrefix(name, "blocker-"); ok {
			if !anyCell(f.GetBlockers(), kind, conds[name]) {
				return fmt.Errorf("no blocker has %s=%s", kind, conds[name])
			}
			continue
		}
		if name == "names-field" {
			if f.GetField() == "" {
				return errors.New("the error names no field")
			}
			continue
		}
		got, known := have[name]
		if !known {
			return fmt.Errorf("%q is no condition of a call", name)
		}
		want, err := p.resolve(name, conds[name])
		if err != nil {
			return err
		}
		if !slices.Contains(want, got) {
			return fmt.Errorf("%s is %q, and should be %q", name, got, strings.Join(want, " or "))
		}
	}
	return nil
}

func anyCell(rows []*pb.Row, cell, value string) bool {
	return slices.ContainsFunc(rows, func(r *pb.Row) bool { return r.GetCells()[cell] == value })
}

// judgeRows compares what was read.
func (p *play) judgeRows(rows []*pb.Row, wants []story.Want) error {
	for _, w := range wants {
		found := 0
		for _, r := range rows {
			fits, err := p.fits(r, w)
			if err != nil {
				return err
			}
			if fits {
				found++
			}
		}
		switch {
		case w.None && found > 0:
			return fmt.Errorf("there is such a %s:\n%s", w.Word, rowsText(rows))
		case w.Count > 0 && found != w.Count:
			return fmt.Errorf("there are %d such %s, and should be %d:\n%s", found, w.Word, w.Count, rowsText(rows))
		case !w.None && found == 0:
			return fmt.Errorf("there is no such %s:\n%s", w.Word, rowsText(rows))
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

// fits says whether a row is what is wanted.
func (p *play) fits(r *pb.Row, w story.Want) (bool, error) {
	cells := r.GetCells()
	if what := cells["what"]; what != w.Word && w.Word != "row" {
		return false, nil
	}
	for name, text := range w.Conds {
		if isTime(name) {
			continue
		}
		want, err := p.resolve(name, text)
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
