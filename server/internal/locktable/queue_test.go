package locktable

import (
	"fmt"
	"testing"
)

// Among many places one is found by halves.
func TestPlacesOfALargeRequestAreFound(t *testing.T) {
	w := opened(2)
	w.do(t, w.wants(1, "", "0"), Granted)
	w.do(t, w.wants(1, "", "10a"), Granted)
	all := w.wants(2, "", "0")
	for i := range 40 {
		all.Claims = append(all.Claims, Claim{fmt.Sprint(i+1, "/a"), X})
	}
	w.do(t, all, Queued)
	sp := w.session(2).space
	r := sp.order.first
	for i := range r.places {
		if p := &r.places[i]; r.placeAt(p.lock) != p {
			t.Errorf("that at %s is not", p.lock.name)
		}
	}
	if r.placeAt(sp.find("10a")) != nil {
		t.Error("one is found where it has none")
	}
}

// HF-8.6 A place just behind one of its mode went through the queue behind it, and through all of its mode from both ends.
func TestAPlaceFindsItsModeJustAheadOfIt(t *testing.T) {
	w := opened(1)
	w.do(t, w.wants(1, "holds", "a"), Granted)
	for i, mode := range []Mode{S, S, S, X, X, X, S, S, S} {
		w.do(t, w.wantsIn(mode, 1, fmt.Sprint(i), "a"), Queued)
	}
	l := w.session(1).space.find("a")
	p := l.firstOf[X]
	p.next.next, l.firstOf[S].nextAlike, l.lastOf[S].prevAlike = nil, nil, nil // whoever takes a second step, in any way, fails
	if ahead, behind := p.findAmong(S); ahead != p.prev || behind != p.prev.nextAlike {
		t.Errorf("it stands between %v and %v", ahead, behind)
	}
}
