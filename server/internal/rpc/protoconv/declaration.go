package protoconv

import (
	"cmp"
	"fmt"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

const maxDeclarationIDBytes = 128

// parseDeclaration validates and converts an optional declaration (HF-29.10).
func (p fieldPath) parseDeclaration(m *v1.Declaration) (*lockcmd.Declaration, *v1.Error) {
	if m == nil {
		return nil, nil
	}
	p.inDeclaration = true
	limit := fmt.Sprintf("1 to %d names, counting ancestors", lockcmd.MaxDeclaredNames)
	switch {
	case m.GetId() == "":
		return nil, p.invalid("id", "missing", fmt.Sprintf("1 to %d bytes", maxDeclarationIDBytes))
	case len(m.GetClaims()) == 0:
		return nil, p.invalid("claims", "missing", limit)
	}
	claims, err := p.parseClaims(&v1.AcquireRequest{Claims: m.GetClaims()}, new([1]lockcmd.Claim))
	if err := cmp.Or(err, p.checkString("id", m.GetId(), maxDeclarationIDBytes)); err != nil {
		return nil, err
	}
	d := &lockcmd.Declaration{ID: m.GetId(), Claims: claims}
	if n := d.Names(); n > lockcmd.MaxDeclaredNames {
		return nil, p.invalid("claims", fmt.Sprintf("%d names", n), limit)
	}
	return d, nil
}
