package protoconv

import (
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
)

// A renewal of 10 bytes can have a result of 32 KiB, because results describe existing state. These
// allowances bound that part of an Execute response (HF-16.10).
const (
	baseDetailBytes      = 32 << 10
	operationDetailBytes = 1 << 10
	// Conversions have their own allowance, because SDKs learn a grant's new claims from them.
	conversionBytes    = 33 << 10
	maxConversionBytes = 1 << 20

	// Encoded sizes without strings.
	claimOverhead   = 8
	blockerOverhead = 32
)

// ResponseAllowance returns the approximate number of bytes that the results of a batch may use,
// beyond what a single result may.
func ResponseAllowance(req *v1.ExecuteRequest) int {
	operations, conversions := req.GetOperations(), 0
	if len(operations) <= 1 || len(operations) > maxOperations {
		return 0
	}
	for _, op := range operations {
		if op.GetConvert() != nil {
			conversions++
		}
	}
	return len(operations)*operationDetailBytes + min(conversions*conversionBytes, maxConversionBytes)
}

// resultTrimmer holds the remaining allowances of one response.
type resultTrimmer struct{ details, conversions int }

func newResultTrimmer(operations int) resultTrimmer {
	return resultTrimmer{details: baseDetailBytes + operations*operationDetailBytes, conversions: maxConversionBytes}
}

// trim charges a result to the allowances. Once they are used up, it returns a copy without
// blockers, cycle, revocation reason and any claims that exceed those of the request.
func (t *resultTrimmer) trim(a Applied) Applied {
	claims := claimBytes(a.Grant.Claims)
	switch c := a.Command.(type) { //nolint:gochecksumtype // other commands pay for their claims
	case *lockcmd.Release:
		claims = 0 // not part of the response
	case *lockcmd.Acquire:
		claims = max(claims-claimBytes(c.Claims), 0)
	case *lockcmd.Convert:
		if t.conversions > 0 {
			t.conversions -= claims
			claims = 0
		}
	}
	if size := claims + diagnosticBytes(a.Result); size == 0 || t.details > 0 {
		t.details -= size
		return a
	}
	trimmed := *a.Result
	trimmed.Blockers, trimmed.Cycle, trimmed.Detail = nil, nil, ""
	if a.Cause != nil {
		trimmed.Cause = shortenNames(*a.Cause)
	}
	trimmed.Grant.Notice = nil // the event stream also delivers it
	if claims > 0 {
		trimmed.Grant.Claims = nil
	}
	a.Result = &trimmed
	return a
}

// shortenNames returns a copy of a cause, from which an error gets its field and limit, with short names.
func shortenNames(cause lockcmd.Cause) *lockcmd.Cause {
	for i, name := range cause.Names {
		cause.Names[i] = apierror.Truncate(name)
	}
	return &cause
}

func claimBytes(claims []lockcmd.Claim) (size int) {
	for _, claim := range claims {
		size += claimOverhead + len(claim.Name)
	}
	return size
}

func diagnosticBytes(r *lockcmd.Result) int {
	size := len(r.Detail)
	if r.Cause != nil {
		size += len(r.Cause.Names[0]) + len(r.Cause.Names[1])
	}
	if r.Grant.Notice != nil {
		size += len(r.Grant.Notice.Reason)
	}
	for i := range r.Blockers {
		size += blockerOverhead + len(r.Blockers[i].Name) + len(r.Blockers[i].Owner) + len(r.Blockers[i].Reason)
	}
	for i := range r.Cycle {
		size += blockerOverhead + len(r.Cycle[i].Name) + len(r.Cycle[i].Owner)
	}
	return size
}
