package protoconv

import (
	"fmt"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
)

// causeError returns the API error for a rejection that has a cause.
func causeError(c *locktable.Cause) *v1.Error {
	name, n := c.Names[0], c.Numbers
	//exhaustive:enforce
	switch c.Code {
	case locktable.TTLNotAllowed:
		return violationError("ttl", c)
	case locktable.LeaseNotAllowed:
		return violationError("lease", c)
	case locktable.MaxHoldNotAllowed:
		return violationError("max_hold", c)
	case locktable.MinHoldNotAllowed:
		return violationError("min_hold", c)
	case locktable.UpgradeNotAllowed:
		detail := apierror.Invalid("mode", "the upgrade would hold names below "+name+" that have a max_hold of "+
			formatLimit(time.Duration(n[1])*time.Millisecond), "")
		detail.Hint = "acquire the lock in this mode instead of upgrading it"
		return detail
	case locktable.RankNotAscending:
		return apierror.New(apierror.LockOrderViolated,
			fmt.Sprintf("%s (rank %d) requested while holding %s (rank %d)", name, n[0], c.Names[1], n[1]))
	case locktable.MixedDeclarations:
		return declarationError("the owner or an enclosing scope is part of another declaration")
	case locktable.DeclarationIDInUse:
		return declarationError("its ID is in use with other claims")
	case locktable.DeclaresTooMany:
		return declarationError("it declares %d permits of %s, but the policy sets %d", n[0], name, n[1])
	case locktable.ClaimNotDeclared:
		return declarationError("%s on %s is not declared", locktable.Mode(n[0]), name)
	case locktable.PermitsNotDeclared:
		return declarationError("it would take %d of %d permits of %s, but declares %d of %d", n[0], n[1], name, n[2], n[3])
	case locktable.TooManyDeclarations:
		return declarationLimitError(n[0], "active declarations per namespace, or fewer while other principals have some")
	case locktable.TooManyDeclaredMembers:
		return declarationLimitError(n[0], "grants and requests per declaration")
	case locktable.TooManyDeclaredWaiters:
		return declarationLimitError(n[0], "waiting requests with a declaration per namespace, or fewer while other principals have some")
	case locktable.WaitsForEnclosing:
		return apierror.New(apierror.SelfDeadlock, name, n[0])
	case locktable.SuspendedByFreeze, locktable.SuspendedByMove, locktable.SuspendedByGracePeriod, locktable.SuspendedByTombstone:
		// These explain an outcome, not a rejection.
	case locktable.CauseCodeEnd:
	}
	return apierror.Unsupported("cause", c.Code)
}

func violationError(field string, c *locktable.Cause) *v1.Error {
	format := func(ms locktable.Millis) string { return formatLimit(time.Duration(ms) * time.Millisecond) }
	value, limit, bound := c.Numbers[0], c.Numbers[1], "at most "
	if value < limit {
		bound = "at least "
	}
	detail := apierror.Invalid(field, format(value)+" is not allowed by the lock policy of "+c.Names[0], bound+format(limit))
	detail.Hint = "change the request, or ask an administrator to change `locks` in the policy"
	if c.Code == locktable.TTLNotAllowed && value > limit {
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
