// Package activity describes what applied log entries did, as records of who did what, when, and
// with what result. It does not store them; package audit does.
//
// Records depend only on the log, so all nodes derive identical ones, including after a restart
// (HF-17.1). Verification compares them byte by byte. A change to the records of an existing
// command must therefore be tied to a new semantics version.
package activity

import (
	"encoding/json"
	"strconv"
	"time"
)

// Category groups records that are retained together.
type Category uint8

// Record categories.
const (
	Admin   Category = iota // administrative actions
	Denials                 // denied requests and failed authentications
	Locks                   // operations on selected locks
)

// Categories lists every category in numeric order.
var Categories = [...]Category{Admin, Denials, Locks}

func (c Category) String() string { return [...]string{"admin", "denials", "locks"}[c] }

// Lock is a lock name with the abbreviation of its mode.
type Lock struct {
	Name  string   `json:"name"`
	Mode  string   `json:"mode,omitempty"`
	Take  uint32   `json:"take,omitempty"`
	Slots []uint32 `json:"slots,omitempty"`
}

// Record describes one action. Fields that do not apply are zero. They are documented on
// holdfast.v1.AuditRecord, which has the same JSON form.
type Record struct {
	Category Category `json:"-"`

	CopyOf    uint64    `json:"copy_of,omitempty"`
	Time      time.Time `json:"time,omitzero"`
	Index     uint64    `json:"index,omitempty"`
	Ordinal   uint32    `json:"ordinal,omitempty"`
	Principal string    `json:"principal,omitempty"`
	Action    string    `json:"action"`
	Result    string    `json:"result,omitempty"`
	Namespace string    `json:"namespace,omitempty"`
	Locks     []Lock    `json:"locks,omitempty"`
	// IDs are strings in JSON, because many tools round integers above 2^53.
	Session uint64 `json:"session_id,omitempty,string"`
	Owner   string `json:"owner,omitempty"`
	Request uint64 `json:"request_id,omitempty,string"`
	Grant   uint64 `json:"grant_id,omitempty,string"`
	Token   uint64 `json:"fencing_token,omitempty,string"`
	Depth   uint32 `json:"depth,omitempty"`
	Target  string `json:"target,omitempty"`
	Reason  string `json:"reason,omitempty"`
	Remote  string `json:"remote,omitempty"`
	Count   uint64 `json:"count,omitempty"`
	// Details is a compact JSON object whose members depend on the action.
	Details json.RawMessage `json:"details,omitempty"`
}

// Details encodes a value for Record.Details. It panics if v has no JSON form.
func Details(v any) json.RawMessage {
	b, err := json.Marshal(v)
	if err != nil {
		panic(err)
	}
	return b
}

// AppendMembers appends the members of r's JSON object, each preceded by a comma. It runs for every
// audited operation, so unlike encoding/json it does not allocate for typical records.
func (r *Record) AppendMembers(b []byte) []byte {
	b = appendNumber(b, `,"copy_of":`, r.CopyOf)
	if !r.Time.IsZero() {
		b = append(r.Time.UTC().AppendFormat(append(b, `,"time":"`...), time.RFC3339Nano), '"')
	}
	b = appendNumber(b, `,"index":`, r.Index)
	b = appendNumber(b, `,"ordinal":`, uint64(r.Ordinal))
	b = appendString(b, `,"principal":`, r.Principal)
	b = appendQuoted(append(b, `,"action":`...), r.Action)
	b = appendString(b, `,"result":`, r.Result)
	b = appendString(b, `,"namespace":`, r.Namespace)
	b = appendLocks(b, r.Locks)
	b = appendID(b, `,"session_id":"`, r.Session)
	b = appendString(b, `,"owner":`, r.Owner)
	b = appendID(b, `,"request_id":"`, r.Request)
	b = appendID(b, `,"grant_id":"`, r.Grant)
	b = appendID(b, `,"fencing_token":"`, r.Token)
	b = appendNumber(b, `,"depth":`, uint64(r.Depth))
	b = appendString(b, `,"target":`, r.Target)
	b = appendString(b, `,"reason":`, r.Reason)
	b = appendString(b, `,"remote":`, r.Remote)
	b = appendNumber(b, `,"count":`, r.Count)
	if len(r.Details) > 0 {
		b = append(append(b, `,"details":`...), r.Details...)
	}
	return b
}

func appendLocks(b []byte, locks []Lock) []byte {
	if len(locks) == 0 {
		return b
	}
	b = append(b, `,"locks":[`...)
	for _, l := range locks {
		b = appendQuoted(append(b, `{"name":`...), l.Name)
		b = appendString(b, `,"mode":`, l.Mode)
		b = appendNumber(b, `,"take":`, uint64(l.Take))
		b = append(appendSlots(b, l.Slots), "},"...)
	}
	b[len(b)-1] = ']'
	return b
}

func appendSlots(b []byte, slots []uint32) []byte {
	if len(slots) == 0 {
		return b
	}
	b = append(b, `,"slots":[`...)
	for _, slot := range slots {
		b = append(strconv.AppendUint(b, uint64(slot), 10), ',')
	}
	b[len(b)-1] = ']'
	return b
}

func appendNumber(b []byte, key string, n uint64) []byte {
	if n == 0 {
		return b
	}
	return strconv.AppendUint(append(b, key...), n, 10)
}

func appendID(b []byte, key string, id uint64) []byte {
	if id == 0 {
		return b
	}
	return append(appendNumber(b, key, id), '"')
}

func appendString(b []byte, key, s string) []byte {
	if s == "" {
		return b
	}
	return appendQuoted(append(b, key...), s)
}

// appendQuoted leaves any string that might need escaping to encoding/json.
func appendQuoted(b []byte, s string) []byte {
	for i := range len(s) {
		if c := s[i]; c < ' ' || c > '~' || c == '"' || c == '\\' {
			quoted, _ := json.Marshal(s) // cannot fail for a string
			return append(b, quoted...)
		}
	}
	return append(append(append(b, '"'), s...), '"')
}
