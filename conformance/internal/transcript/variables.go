package transcript

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/internal/scenario"
	"github.com/holdfast-dev/holdfast/conformance/internal/scripted"
)

// variable is a command, which may have a handle, or a message.
type variable struct {
	call    *sdkCall
	message *scripted.Message
}

func (ex *execution) bind(name string, v variable) {
	if name != "" {
		ex.vars[name] = v
	}
}

func (ex *execution) callOf(name string) (*sdkCall, error) {
	if c := ex.vars[name].call; c != nil {
		return c, nil
	}
	return nil, fmt.Errorf("%s is not a call or handle", name)
}

func (ex *execution) messageOf(name string) (*scripted.Message, error) {
	if m := ex.vars[name].message; m != nil {
		return m, nil
	}
	return nil, fmt.Errorf("%s is not a message", name)
}

// fieldAliases gives the field that a bare variable stands for, where it differs from the name of the condition.
var fieldAliases = map[string]string{"grant": "grant_id", "id": "grant_id", "parents": "grant_id", "enclosing": "grant_id", "session": "session_id"}

// expand replaces the variables in the value of a field. A variable without a field stands for the same field.
func (ex *execution) expand(field, text string) (string, error) {
	var err error
	field = field[strings.LastIndexByte(field, '.')+1:]
	text = scenario.Variables.ReplaceAllStringFunc(text, func(reference string) string {
		name, path, _ := strings.Cut(reference, ".")
		path = cmp.Or(path, field)
		value, failure := ex.vars[name].field(cmp.Or(fieldAliases[path], path))
		err = cmp.Or(err, failure)
		return value
	})
	return text, err
}

// resolve is a match.Resolver.
func (ex *execution) resolve(field, text string) ([]string, error) {
	value, err := ex.expand(field, text)
	return []string{value}, err
}

func (v variable) field(path string) (string, error) {
	if v.message != nil {
		return v.message.Field(path)
	}
	h := v.call.state
	switch {
	case path == "cursor":
		for _, e := range slices.Backward(v.call.events) {
			if cursor := e.GetRow().GetCells()["cursor"]; cursor != "" && e.used {
				return cursor, nil
			}
		}
	case h == nil:
	case path == "token":
		return strconv.FormatInt(h.GetToken(), 10), nil
	case path == "grant_id":
		return strconv.FormatInt(h.GetGrantId(), 10), nil
	case path == "session_id":
		return strconv.FormatUint(h.GetSessionId(), 10), nil
	case path == "remaining":
		return (time.Duration(h.GetRemainingMs()) * time.Millisecond).String(), nil
	}
	return "", fmt.Errorf("the variable of %q has no field %s", v.call.step.Text, path)
}
