package match

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	pb "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/conformance/v1"
)

// ResultText formats a result for error messages and reports.
func ResultText(r *pb.Result) string {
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
		b.WriteString(HandleText(r.GetHandle()))
	default:
		b.WriteString("ok")
	}
	for _, row := range r.GetRows() {
		b.WriteString("\n            " + RowText(row))
	}
	return b.String()
}

// HandleText formats the state of a handle.
func HandleText(h *pb.Handle) string {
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

// RowText formats a row.
func RowText(r *pb.Row) string {
	cells := r.GetCells()
	var parts []string
	for _, name := range slices.Sorted(maps.Keys(cells)) {
		if name != "cursor" {
			parts = append(parts, name+"="+cells[name])
		}
	}
	return strings.Join(parts, " ")
}

// RowsText formats rows, one on each line.
func RowsText(rows []*pb.Row) string {
	var lines []string
	for _, r := range rows {
		lines = append(lines, "            "+RowText(r))
	}
	return strings.Join(lines, "\n")
}
