package history

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

func TestNewerBlockIsRefusedByName(t *testing.T) {
	var c codec
	stored := c.appendChecked(nil, appendFixed(nil, &frame{Version: maxFormat + 1}))
	if _, err := c.readFrame(bytes.NewReader(stored), 0); err == nil || !strings.Contains(err.Error(), "has format 4") {
		t.Errorf("got %v, want an error that names format 4", err)
	}
}

// HF-27.10
func TestOnlyBlocksWithSlotsNeedTheSecondFormat(t *testing.T) {
	n := newNode(t)
	n.apply(&lockcmd.SetSemantics{Version: lockcmd.Version4})
	a := n.session("a")
	request := acquire(a, lockcmd.IX, "pool")
	request.Claims[0] = lockcmd.Claim{Name: "pool", Mode: lockcmd.IX, Permits: 3, Take: 2, Numbered: true, Slots: lockcmd.NewSlots(2)}
	n.release(a, n.apply(request).Grant.ID)
	n.restart(0)
	n.cycle(a, "x", 1)
	n.restart(len(n.entries))
	var formats []uint8
	for _, b := range n.blocks {
		formats = append(formats, b.format)
	}
	if want := []uint8{numberedFormat, firstFormat}; !slices.Equal(formats, want) {
		t.Errorf("the blocks have the formats %v, want %v", formats, want)
	}
	n.want(Query{Name: "pool"}, "4-5 a holds [pool:2/3#0+2] released")
}

// HF-20.1
func TestCachedHoldsAreMarkedAndNeedTheThirdFormat(t *testing.T) {
	n := newNode(t)
	n.apply(&lockcmd.SetSemantics{Version: lockcmd.Version5})
	a, b := n.session("a"), n.session("b")
	cache := func(name string) lockcmd.GrantID {
		request := acquire(a, lockcmd.X, name)
		request.Cached = true
		return n.apply(request).Grant.ID
	}
	confirmed := cache("x")
	n.acquire(b, lockcmd.X, "x")
	n.apply(&lockcmd.Renew{Caller: a, Grant: confirmed})
	n.release(a, confirmed)
	cache("open")
	n.restart(0)
	n.cycle(a, "y", 1)
	n.restart(len(n.entries))
	var formats []uint8
	for _, b := range n.blocks {
		formats = append(formats, b.format)
	}
	if want := []uint8{cachedFormat, firstFormat}; !slices.Equal(formats, want) {
		t.Errorf("the blocks have the formats %v, want %v", formats, want)
	}
	n.want(Query{Name: "x"}, "5-8 a caches [x:X] released", "6-8 b waits [x:X] granted", "8- b holds [x:X]")
	n.want(Query{Name: "open"}, "9- a caches [open:X]")
}
