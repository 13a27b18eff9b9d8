package holdfast

import (
	"context"
	"fmt"
	"unicode/utf8"

	"github.com/holdfast-dev/holdfast/sdk-go/internal/session"
)

// convertAll converts each claim that is not in the given mode. While another conversion is in
// progress, it also converts claims that are already exclusive, because a cancelled upgrade may be
// about to be rolled back.
func (h *Handle) convertAll(ctx context.Context, mode Mode, opts []ConvertOption) error {
	state := h.ref.State()
	for _, c := range state.Claims {
		if modeFromProto(c.Mode) == mode && !(state.Converting && mode == Exclusive) {
			continue
		}
		if err := h.convert(ctx, c.Name, mode, false, opts); err != nil {
			return err
		}
	}
	return h.Check()
}

// convert changes the mode of one claim, or drops it.
func (h *Handle) convert(ctx context.Context, name string, mode Mode, drop bool,
	opts []ConvertOption) error {
	if err := h.Check(); err != nil {
		return err
	}
	if !utf8.ValidString(name) {
		return invalidUTF8Error(ErrInvalidName, "name")
	}
	if ctx.Err() != nil {
		return contextError(ctx, "convert "+name, nil)
	}
	cfg := configure(opts, ConvertOption.applyToConvert)
	if inner := scopeOf(ctx, h.c).handle; inner != nil { // an inner scope must not wait for its own grants (HF-5.4)
		grants, err := nesting{blocks: []*Handle{inner}}.grants(ctx, h.ref.Owner(), []session.Claim{{Name: name}}, nil)
		if err != nil {
			return err
		}
		cfg.Parents = mapSlice(grants[:min(len(grants), maxParents)], func(g listedGrant) session.GrantRef { return g.ref })
	}
	c := session.Conversion{Name: name, Mode: modeToProto(mode), Drop: drop, Label: fmt.Sprintf("%s to %s", name, mode)}
	err := sessionError(ctx, h.ref.Convert(ctx, c, &cfg.Options, traceContextOf(h.acquireCtx)))
	if reasonOf(err).endsWaitLimit() && !cfg.HasLimit && ctx.Err() == nil {
		return h.convert(ctx, name, mode, drop, opts) // the server's 24h limit expired, not the caller's
	}
	return explainSelfDeadlock(err, c.Label)
}
