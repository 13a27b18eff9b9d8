package holdfast

import (
	"encoding/json"
	"fmt"
	"log/slog"
)

// This file makes errors, handles and clients safe to log. By default, fmt would read their fields
// without the mutex, and print the values of the caller's context.

// MarshalJSON encodes the exported fields, with the cause appended to the message.
func (e *Error) MarshalJSON() ([]byte, error) {
	type fields Error
	plain := fields(*e)
	if e.cause != nil {
		plain.Message += ": " + e.cause.Error()
	}
	return json.Marshal(plain)
}

// LogValue implements [slog.LogValuer]. It adds the reason to the text of the error.
func (e *Error) LogValue() slog.Value {
	return slog.GroupValue(slog.String("reason", string(e.Reason)), slog.String("message", e.Error()))
}

// String returns the lock's name, the grant reference and the fencing token.
func (h *Handle) String() string {
	return fmt.Sprintf("%s (grant %s, token %d)", h.ref.Label(), h.Ref(), h.Token())
}

// MarshalText encodes the result of [Handle.String], which encoding/json and log/slog then use. A
// handle cannot be decoded; pass [Handle.Ref] to another process instead.
func (h *Handle) MarshalText() ([]byte, error) { return []byte(h.String()), nil }

// String returns the client's namespace and endpoints. It never includes a credential.
func (c *Client) String() string {
	return fmt.Sprintf("holdfast client (namespace %q, endpoints %v)", c.cfg.namespace, c.cfg.endpoints)
}

// MarshalText encodes the result of [Client.String], which encoding/json and log/slog then use.
func (c *Client) MarshalText() ([]byte, error) { return []byte(c.String()), nil }
