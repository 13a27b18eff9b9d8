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
	if _, err := c.readFrame(bytes.NewReader(stored), 0); err == nil || !strings.Contains(err.Error(), "has format 3") {
		t.Errorf("got %v, want an error that names format 3", err)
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
