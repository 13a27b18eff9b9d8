package protoconv

import (
	"strconv"
	"time"

	"google.golang.org/protobuf/reflect/protoreflect"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/journal/stats"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
)

// Limits on request fields (HF-12). Limits that depend on state are in lockcmd.Limits.
const (
	maxClaims         = 64
	maxParents        = 256
	maxOperations     = 1024
	maxExecuteBytes   = 256 << 10 // size in binary protobuf, regardless of the request's encoding
	maxMetadataBytes  = 4 << 10
	maxOwnerBytes     = 128
	maxNonceBytes     = 128
	maxPriority       = 100
	maxPageSize       = 1000
	maxPageTokenBytes = 1 << 10
	maxCursorBytes    = 256
	maxNodeIDBytes    = 128
	maxAddressBytes   = 256
)

// Descriptions of maxPriority and maxPageSize for error messages.
const (
	PriorityLimit = "from -100 to 100"
	PageSizeLimit = "at most 1000"
)

const (
	defaultPageSize = 100
	defaultTTL      = 30 * time.Second
)

const day = 24 * time.Hour

// DurationRange is the inclusive range of a duration field.
type DurationRange struct {
	Min, Max time.Duration
	Reason   v1.ErrorReason // reported for invalid values
}

// durationRanges has an entry for every duration field of a request, keyed by field name.
var durationRanges = map[string]DurationRange{
	"ttl":        {time.Second, day, apierror.InvalidTTL},
	"min_ttl":    {0, day, apierror.InvalidArgument},
	"max_ttl":    {time.Second, day, apierror.InvalidArgument},
	"grace":      {0, day, apierror.InvalidArgument},
	"wait":       {0, day, apierror.InvalidArgument},
	"lease":      {100 * time.Millisecond, 30 * day, apierror.InvalidArgument},
	"min_hold":   {0, 30 * day, apierror.InvalidArgument},
	"max_hold":   {100 * time.Millisecond, 30 * day, apierror.InvalidArgument},
	"lock_delay": {0, time.Minute, apierror.InvalidArgument},
	"window":     {stats.MinWindow, stats.MaxWindow, apierror.InvalidArgument},

	"drain_timeout": {100 * time.Millisecond, day, apierror.InvalidArgument},
	"revoke_after":  {100 * time.Millisecond, 30 * day, apierror.InvalidArgument},
}

// DurationRangeOf returns the range of a request field.
func DurationRangeOf(field protoreflect.FieldDescriptor) DurationRange {
	if field.FullName() == "holdfast.v1.CreateTokenRequest.ttl" {
		return tokenTTLRange
	}
	return durationRanges[string(field.Name())]
}

// NegativeError returns the error for a negative value of the field at path.
func (r DurationRange) NegativeError(path string) *v1.Error {
	return apierror.ForField(r.Reason, path, "negative", "at least "+formatLimit(r.Min))
}

// TooLongError returns the error for a value above r.Max.
func (r DurationRange) TooLongError(path, value string) *v1.Error {
	return apierror.ForField(r.Reason, path, value+" is above the maximum", "at most "+formatLimit(r.Max))
}

func (r DurationRange) tooShortError(path, value string) *v1.Error {
	return apierror.ForField(r.Reason, path, value+" is below the minimum", "at least "+formatLimit(r.Min))
}

// formatLimit formats a duration in a single unit, such as 30d, 24h, 1m or 100ms.
func formatLimit(d time.Duration) string {
	switch {
	case d > day && d%day == 0:
		return strconv.FormatInt(int64(d/day), 10) + "d"
	case d >= time.Hour && d%time.Hour == 0:
		return strconv.FormatInt(int64(d/time.Hour), 10) + "h"
	case d >= time.Minute && d%time.Minute == 0:
		return strconv.FormatInt(int64(d/time.Minute), 10) + "m"
	}
	return d.String()
}
