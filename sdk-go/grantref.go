package holdfast

import (
	"fmt"
	"strconv"
	"strings"
)

// GrantRef identifies a grant and the session that holds it. See Handle.Ref and Detached.Ref.
type GrantRef struct {
	SessionID uint64
	GrantID   int64
}

// String returns the reference as GRANT-SESSION, the form that all SDKs and the CLI accept (HF-5.3).
func (r GrantRef) String() string { return fmt.Sprintf("%d-%d", r.GrantID, r.SessionID) }

// ParseGrantRef parses the result of GrantRef.String, ignoring white space around it. It returns an error with
// ErrInvalidArgument for anything else, including a grant ID without its session.
func ParseGrantRef(s string) (GrantRef, error) {
	s = strings.TrimSpace(s)
	grant, session, _ := strings.Cut(s, "-")
	grantID, grantErr := strconv.ParseUint(grant, 10, 63)
	sessionID, sessionErr := strconv.ParseUint(session, 10, 63)
	ref := GrantRef{GrantID: int64(grantID), SessionID: sessionID}
	if grantErr != nil || sessionErr != nil || grantID == 0 || sessionID == 0 || ref.String() != s {
		return GrantRef{}, &Error{Reason: ErrInvalidArgument, Field: "ref", Limit: "GRANT-SESSION",
			Message: fmt.Sprintf("ref: %q is not of the form GRANT-SESSION", s),
			Hint:    "a grant ID alone is not enough; use the reference of the detached grant"}
	}
	return ref, nil
}
