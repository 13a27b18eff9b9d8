package engine

import (
	"fmt"

	"github.com/holdfast-dev/holdfast/conformance/internal/command"
	"github.com/holdfast-dev/holdfast/conformance/internal/scenario"
)

func (ex *execution) acquire(a *actor, s *scenario.Step) error {
	if s.Opt("patient") != "" {
		return ex.acquirePatiently(a, s)
	}
	v := ex.newValue(a, s)
	offset := ex.history.Len()
	if err := ex.sendAcquire(a, v, s); err != nil {
		return err
	}
	return ex.awaitOrBind(a, v, s, offset)
}

// sendAcquire sends an Acquire command without waiting for its result.
func (ex *execution) sendAcquire(a *actor, v *value, s *scenario.Step) error {
	c, err := command.Acquire(s, a.client, v.handle, func(name string) (string, error) {
		h, err := ex.variable(name)
		if err != nil {
			return "", err
		}
		if h.actor != a {
			return "", fmt.Errorf("%s is not a handle of %s", name, a.name)
		}
		return h.handle, nil
	})
	if err != nil {
		return err
	}
	v.pending = a.driver.Send(c)
	return nil
}
