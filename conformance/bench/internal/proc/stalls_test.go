package proc

import (
	"testing"
	"time"
)

func TestLongestWithin(t *testing.T) {
	span := func(from, to int64) Span { return Span{time.UnixMilli(from), time.UnixMilli(to)} }
	all := []Span{span(0, 90), span(100, 105), span(195, 210), span(300, 380)}
	if d := longestWithin(all, []Span{span(95, 120), span(200, 290)}); d != 15*time.Millisecond {
		t.Errorf("got %v, want 15ms", d)
	}
	if d := longestWithin(all, nil); d != 0 {
		t.Errorf("got %v without spans, want 0", d)
	}
}
