package protoconv

import (
	"fmt"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
)

// causeError returns the API error for a rejection that has a cause.
func causeError(c *lockcmd.Cause) *v1.Error {
	name, n := c.Names[0], c.Numbers
	//exhaustive:enforce
	switch c.Code {
	case lockcmd.TTLNotAllowed:
		return violationError("ttl", c)
	case lockcmd.LeaseNotAllowed:
		return violationError("lease", c)
	case lockcmd.MaxHoldNotAllowed:
		return violationError("max_hold", c)
	case lockcmd.MinHoldNotAllowed:
		return violationError("min_hold", c)
	case lockcmd.UpgradeNotAllowed:
		detail := apierror.Invalid("mode", "the upgrade would hold names below "+name+" that have a max_hold of "+
			formatLimit(time.Duration(n[1])*time.Millisecond), "")
		detail.Hint = "acquire the lock in this mode instead of upgrading it"
		return detail
	case lockcmd.RankNotAscending:
		return apierror.New(apierror.LockOrderViolated,
			fmt.Sprintf("%s (rank %d) requested while holding %s (rank %d)", name, n[0], c.Names[1], n[1]))
	case lockcmd.MixedDeclarations:
		return declarationError("the owner or an enclosing scope is part of another declaration")
	case lockcmd.DeclarationIDInUse:
		return declarationError("its ID is in use with other claims")
	case lockcmd.DeclaresTooMany:
		return declarationError("it declares %d permits of %s, but the policy sets %d", n[0], name, n[1])
	case lockcmd.ClaimNotDeclared:
		return declarationError("%s on %s is not declared", lockcmd.Mode(n[0]), name)
	case lockcmd.PermitsNotDeclared:
		return declarationError("it would take %d of %d permits of %s, but declares %d of %d", n[0], n[1], name, n[2], n[3])
	case lockcmd.TooManyDeclarations:
		return declarationLimitError(n[0], "active declarations per namespace, or fewer while other principals have some")
	case lockcmd.TooManyDeclaredMembers:
		return declarationLimitError(n[0], "grants and requests per declaration")
	case lockcmd.TooManyDeclaredWaiters:
		return declarationLimitError(n[0], "waiting requests with a declaration per namespace, or fewer while other principals have some")
	case lockcmd.WaitsForEnclosing:
		return apierror.New(apierror.SelfDeadlock, name, n[0])
	case lockcmd.ParentEnded:
		detail := apierror.New(apierror.ParentLost, n[0])
		detail.Field = "parents"
		return detail
	case lockcmd.ListsCachedGrant:
		detail := apierror.Invalid("parents", fmt.Sprintf("grant %d is a cached grant of another session", n[0]), "")
		detail.Hint = "acquire that lock without the cached option, if another process has to enter it or list it as enclosing"
		return detail
	case lockcmd.TakeExceedsSize:
		detail := resizeError(n[0], "fewer than the request takes")
		detail.Field, detail.Limit, detail.Hint = "take", fmt.Sprintf("from 1 to %d", n[0]), "take fewer permits"
		return detail
	case lockcmd.SlotsOutOfRange:
		detail := resizeError(n[0], "and too few slots are free below the number that the request specifies")
		detail.Field, detail.Limit = "permits", fmt.Sprintf("at least %d", n[0])
		detail.Hint = "request the new number of permits, with an item for each new slot"
		return detail
	case lockcmd.SuspendedByFreeze, lockcmd.SuspendedByMove, lockcmd.SuspendedByGracePeriod, lockcmd.SuspendedByTombstone,
		lockcmd.SuspendedByRecall:
		// These explain an outcome, not a rejection.
	case lockcmd.CauseCodeEnd:
	}
	return apierror.Unsupported("cause", c.Code)
}

// failureError returns the error with which a waiter has failed, or nil (HF-4.15).
func failureError(outcome lockcmd.Outcome, cause *lockcmd.Cause) *v1.Error {
	if !lockcmd.IsFailure(outcome, cause) {
		return nil
	}
	return causeError(cause)
}

func resizeError(size int64, problem string) *v1.Error {
	detail := apierror.New(apierror.PermitsMismatch, "", 0, 0)
	detail.Message = fmt.Sprintf("an operator has resized the semaphore to %d permits, %s", size, problem)
	return detail
}

func violationError(field string, c *lockcmd.Cause) *v1.Error {
	format := func(ms lockcmd.Millis) string { return formatLimit(time.Duration(ms) * time.Millisecond) }
	value, limit, bound := c.Numbers[0], c.Numbers[1], "at most "
	if value < limit {
		bound = "at least "
	}
	detail := apierror.Invalid(field, format(value)+" is not allowed by the lock policy of "+c.Names[0], bound+format(limit))
	detail.Hint = "change the request, or ask an administrator to change `locks` in the policy"
	if c.Code == lockcmd.TTLNotAllowed && value > limit {
		detail.Hint = "use a session with a shorter TTL, or give the lock a lease within the limit"
	}
	return detail
}

func declarationError(format string, args ...any) *v1.Error {
	return apierror.New(apierror.DeclarationViolated, fmt.Sprintf(format, args...))
}

func declarationLimitError(limit int64, unit string) *v1.Error {
	detail := apierror.New(apierror.QuotaExceeded, "", 0, "")
	detail.Message, detail.Limit = fmt.Sprintf("reached the limit of %d %s", limit, unit), fmt.Sprintf("at most %d %s", limit, unit)
	detail.Field, detail.Hint = "declaration", "retry when other jobs have finished, or acquire the locks in one request without a declaration"
	return detail
}
