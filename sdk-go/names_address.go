package holdfast

import (
	"fmt"
	"reflect"
	"runtime/metrics"
	"strconv"
	"strings"
	"sync"

	"github.com/holdfast-dev/holdfast/sdk-go/internal/session"
)

// Package fmt prints a pointer as its address, so fmt.Sprint("orders/", &id) differs between copies of the ID and
// excludes nobody (HF-11.36). The same text may be a hexadecimal ID, so only addresses in this process's heap count.

const (
	// minAddressDigits excludes 32-bit addresses, which cannot be told from IDs.
	minAddressDigits = 9
	// heapArenaBytes is the unit in which the runtime reserves addresses.
	heapArenaBytes = 64 << 20
)

// heapProbe returns a pointer into the heap. The runtime grows the heap in place, so other objects are close to it.
var heapProbe = sync.OnceValue(func() *[]byte { return new([]byte) })

// rejectAddress returns an error if the name of claims[i] contains a formatted pointer.
func rejectAddress(claims []session.Claim, i int) error {
	name := claims[i].Name
	if !strings.Contains(name, "0x") {
		return nil
	}
	for _, rest := range strings.Split(name, "0x")[1:] {
		digits := strings.TrimSuffix(rest, strings.TrimLeft(rest, "0123456789abcdef"))
		if len(digits) < minAddressDigits {
			continue
		}
		if address, err := strconv.ParseUint(digits, 16, 64); err == nil && inHeap(address) {
			field := nameField(claims, i)
			return &Error{Reason: ErrInvalidArgument, Field: field,
				Message: fmt.Sprintf("%s: %q contains the address of a variable, which differs between copies of its value", field, name),
				Hint:    "build the name from the value that the pointer refers to, such as an ID"}
		}
	}
	return nil
}

func inHeap(address uint64) bool {
	probe := uint64(reflect.ValueOf(heapProbe()).Pointer())
	mapped := []metrics.Sample{{Name: "/memory/classes/total:bytes"}}
	metrics.Read(mapped)
	return max(address, probe)-min(address, probe) < mapped[0].Value.Uint64()+heapArenaBytes
}
