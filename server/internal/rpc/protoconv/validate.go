package protoconv

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/lockname"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
)

// fieldPath locates a nested message within a request, so that an error can name a field such as
// "operations[1].acquire.claims[0].name". The zero value is the request itself. The string is built
// only when validation fails.
type fieldPath struct {
	index     int    // position in ExecuteRequest.operations
	operation string // name of the Operation oneof case; empty outside a batch
	claim     int    // position in claims plus one; 0 outside a claim

	inDeclaration bool
}

func (p fieldPath) inBatch() bool { return p.operation != "" }

// join returns the full path of a field of the message at p.
func (p fieldPath) join(field string) string {
	if p.claim > 0 {
		field = fmt.Sprintf("claims[%d].%s", p.claim-1, field)
	}
	if p.inDeclaration {
		field = "declaration." + field
	}
	if !p.inBatch() {
		return field
	}
	return fmt.Sprintf("operations[%d].%s.%s", p.index, p.operation, field)
}

func (p fieldPath) invalid(field, problem, limit string) *v1.Error {
	return apierror.Invalid(p.join(field), problem, limit)
}

// forbid returns an error if a field that must be omitted is set.
func (p fieldPath) forbid(field string, isSet bool, problem string) *v1.Error {
	if isSet {
		return p.invalid(field, problem, "")
	}
	return nil
}

func (p fieldPath) checkName(field, name string) *v1.Error {
	if err := lockname.Validate(name); err != nil {
		return nameError(apierror.InvalidName, p.join(field), err)
	}
	return nil
}

func nameError(reason v1.ErrorReason, path string, err error) *v1.Error {
	if nameErr, ok := errors.AsType[*lockname.Error](err); ok {
		return apierror.ForField(reason, path, nameErr.Problem, nameErr.Limit)
	}
	return apierror.ForField(reason, path, err.Error(), "")
}

// checkString checks the length and encoding of a free-form string.
func (p fieldPath) checkString(field, value string, maxBytes int) *v1.Error {
	if len(value) > maxBytes {
		return p.invalid(field, fmt.Sprintf("%d bytes", len(value)),
			fmt.Sprintf("at most %d bytes", maxBytes))
	}
	if !utf8.ValidString(value) {
		return p.invalid(field, "not valid UTF-8", "")
	}
	return nil
}

func (p fieldPath) checkPriority(priority int32) *v1.Error {
	if priority < -maxPriority || priority > maxPriority {
		return p.invalid("priority", strconv.Itoa(int(priority))+" is out of range", PriorityLimit)
	}
	return nil
}

func (p fieldPath) checkGrantID(id int64) *v1.Error {
	switch {
	case id == 0:
		return p.invalid("grant_id", "missing", "at least 1")
	case id < 0:
		return p.invalid("grant_id", strconv.FormatInt(id, 10), "at least 1")
	}
	return nil
}

// parseMode converts a lock mode. An unspecified mode means exclusive.
func (p fieldPath) parseMode(mode v1.Mode) (lockcmd.Mode, *v1.Error) {
	if mode == v1.Mode_MODE_UNSPECIFIED {
		return lockcmd.X, nil
	}
	if i := slices.Index(modes[:], mode); i >= 0 {
		return lockcmd.Mode(i), nil
	}
	return lockcmd.None, apierror.ForField(apierror.InvalidMode, p.join("mode"),
		fmt.Sprintf("unknown mode %d", mode), "")
}

func (p fieldPath) parseDeadlockAction(action v1.DeadlockAction) (lockcmd.DeadlockAction, *v1.Error) {
	switch action {
	case v1.DeadlockAction_DEADLOCK_ACTION_UNSPECIFIED, v1.DeadlockAction_DEADLOCK_ACTION_ABORT_WAIT:
		return lockcmd.AbortWait, nil
	case v1.DeadlockAction_DEADLOCK_ACTION_RELEASE_OWNER:
		return lockcmd.ReleaseOwner, nil
	}
	return 0, p.invalid("on_deadlock", fmt.Sprintf("unknown deadlock action %d", action), "")
}

// parseDuration checks d against the field's range and converts it to milliseconds, rounding up. It
// returns fallback if d is nil.
func (p fieldPath) parseDuration(field string, d *durationpb.Duration, fallback time.Duration) (lockcmd.Millis, *v1.Error) {
	if d == nil {
		return fallback.Milliseconds(), nil
	}
	return p.parseDurationIn(durationRanges[field], field, d)
}

func (p fieldPath) parseDurationIn(allowed DurationRange, field string, d *durationpb.Duration) (lockcmd.Millis, *v1.Error) {
	switch {
	case d.GetNanos() <= -1e9 || d.GetNanos() >= 1e9,
		d.GetSeconds() > 0 && d.GetNanos() < 0, d.GetSeconds() < 0 && d.GetNanos() > 0:
		return 0, apierror.ForField(allowed.Reason, p.join(field),
			fmt.Sprintf("%d seconds and %d nanoseconds is not a duration", d.GetSeconds(), d.GetNanos()), "")
	case d.GetSeconds() < 0 || d.GetNanos() < 0:
		return 0, allowed.NegativeError(p.join(field))
	case d.GetSeconds() > int64(allowed.Max/time.Second), d.AsDuration() > allowed.Max:
		return 0, allowed.TooLongError(p.join(field), formatSeconds(d))
	case d.AsDuration() < allowed.Min:
		return 0, allowed.tooShortError(p.join(field), formatSeconds(d))
	}
	const roundUp = time.Millisecond - 1
	return (d.AsDuration() + roundUp).Milliseconds(), nil
}

// formatSeconds formats d in JSON notation. d may exceed the range of time.Duration.
func formatSeconds(d *durationpb.Duration) string {
	if d.GetNanos() == 0 {
		return strconv.FormatInt(d.GetSeconds(), 10) + "s"
	}
	return strings.TrimRight(fmt.Sprintf("%d.%09d", d.GetSeconds(), d.GetNanos()), "0") + "s"
}

// ParseNamespace validates a request's namespace field. An empty field means the default namespace.
func ParseNamespace(namespace string) (string, *v1.Error) {
	if namespace == "" {
		return lockcmd.DefaultNamespace, nil
	}
	if err := lockname.ValidateNamespace(namespace); err != nil {
		return "", nameError(apierror.InvalidArgument, "namespace", err)
	}
	return namespace, nil
}

func checkNamespace(namespace string) *v1.Error {
	_, err := ParseNamespace(namespace)
	return err
}

// CheckName validates a request's name field.
func CheckName(name string) *v1.Error { return fieldPath{}.checkName("name", name) }

// CheckPrefix validates a request's prefix field. An empty prefix matches every lock.
func CheckPrefix(prefix string) *v1.Error {
	if prefix == "" {
		return nil
	}
	return fieldPath{}.checkName("prefix", prefix)
}

// CheckCursor validates the length of a request's cursor field. The watch package parses it.
func CheckCursor(cursor string) *v1.Error {
	return fieldPath{}.checkString("cursor", cursor, maxCursorBytes)
}

// CheckSessionID validates a required session_id field.
func CheckSessionID(id uint64) *v1.Error {
	if id == 0 {
		return apierror.Invalid("session_id", "missing", "at least 1")
	}
	return nil
}

// ParseExplainWait checks that req identifies either a request or a lock. For a lock, it returns
// the namespace.
func ParseExplainWait(req *v1.ExplainWaitRequest) (namespace string, err *v1.Error) {
	if req.GetSessionId() == 0 && req.GetRequestId() == 0 {
		if req.GetName() == "" {
			return "", apierror.Invalid("session_id", "missing", "set session_id and request_id, or name")
		}
		namespace, err = ParseNamespace(req.GetNamespace())
		return namespace, cmp.Or(CheckName(req.GetName()), err)
	}
	const conflict = "cannot be combined with session_id or request_id"
	var root fieldPath
	namespace, err = ParseNamespace(req.GetNamespace()) // It decides where an unknown request is redirected.
	err = cmp.Or(
		root.forbid("name", req.GetName() != "", conflict),
		err,
		CheckSessionID(req.GetSessionId()),
	)
	if err == nil && req.GetRequestId() == 0 {
		err = apierror.Invalid("request_id", "missing", "at least 1")
	}
	return namespace, err
}

// CheckNodeID validates a required node_id field.
func CheckNodeID(id string) *v1.Error {
	if id == "" {
		return apierror.Invalid("node_id", "missing", "")
	}
	if err := (fieldPath{}).checkString("node_id", id, maxNodeIDBytes); err != nil {
		return err
	}
	for i, c := range []byte(id) {
		alphanumeric := c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c >= '0' && c <= '9'
		if !alphanumeric && c != '-' && c != '_' && c != '.' {
			return apierror.Invalid("node_id", fmt.Sprintf("invalid character at byte %d", i), "letters, digits, - _ and .")
		}
	}
	return nil
}

// CheckPeerAddress validates a required peer_address field of the form host:port.
func CheckPeerAddress(address string) *v1.Error {
	const field, format = "peer_address", "host:port"
	if address == "" {
		return apierror.Invalid(field, "missing", format)
	}
	if err := (fieldPath{}).checkString(field, address, maxAddressBytes); err != nil {
		return err
	}
	host, port, err := net.SplitHostPort(address)
	if err != nil || host == "" || strings.ContainsAny(host, " \t\r\n/") {
		return apierror.Invalid(field, "invalid address", format)
	}
	if n, err := strconv.ParseUint(port, 10, 16); err != nil || n == 0 {
		return apierror.Invalid(field, "invalid port "+strconv.Quote(port), "from 1 to 65535")
	}
	return nil
}
