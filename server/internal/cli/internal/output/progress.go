package output

import (
	"fmt"
	"io"
	"strings"
)

const progressWidth = 30

// ProgressBar draws on one line of a terminal.
type ProgressBar struct {
	w       io.Writer
	label   string
	percent int
}

// NewProgressBar draws an empty bar on w.
func NewProgressBar(w io.Writer, label string) *ProgressBar {
	p := &ProgressBar{w: w, label: label, percent: -1}
	p.Set(0)
	return p
}

// Set redraws the bar for a fraction from 0 to 1.
func (p *ProgressBar) Set(fraction float64) {
	if percent := min(max(int(100*fraction), 0), 100); percent != p.percent {
		p.percent = percent
		fmt.Fprintf(p.w, "\r%s [%-*s] %3d%%", p.label, progressWidth, strings.Repeat("=", percent*progressWidth/100), percent)
	}
}

// Clear erases the bar.
func (p *ProgressBar) Clear() { fmt.Fprint(p.w, "\r\x1b[K") }
