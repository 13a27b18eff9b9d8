package cli

import (
	"errors"
	"strings"
	"time"

	"github.com/xhit/go-str2duration/v2"
	"google.golang.org/protobuf/types/known/timestamppb"
)

// setTime returns the parser of a flag that takes a time.
func setTime(to **timestamppb.Timestamp) func(string) error {
	return func(s string) error {
		t, _, err := parseTime(s, time.Now())
		*to = timestamppb.New(t)
		return err
	}
}

// parseTime parses a date, a time of day, both, or an age. The zone defaults to that of now, and a time
// of day means its latest occurrence. last is the end of the day, minute or second that s names, or first
// if s is more precise.
func parseTime(s string, now time.Time) (first, last time.Time, err error) {
	if s == "now" {
		return now, now, nil
	}
	if age, err := str2duration.ParseDuration(strings.TrimSuffix(s, " ago")); err == nil && age >= 0 {
		return now.Add(-age), now.Add(-age), nil
	}
	if rest, ok := strings.CutPrefix(s, "yesterday"); ok {
		s = now.AddDate(0, 0, -1).Format(time.DateOnly) + rest
	}
	if t, err := time.ParseInLocation(time.DateOnly, s, now.Location()); err == nil {
		return t, t.AddDate(0, 0, 1).Add(-time.Microsecond), nil
	}
	s = strings.Replace(s, " UTC", "Z", 1)
	if t, ok := parseClock("15:04", s, now); ok {
		return t, t.Add(time.Minute - time.Microsecond), nil
	}
	t, ok := parseClock("15:04:05", s, now)
	switch {
	case !ok:
		return t, t, errors.New(`must be a time such as 03:12, "2027-01-02 03:12" or 2027-01-02T03:12:00Z, or an age such as "10m ago"`)
	case strings.ContainsAny(s, ".,"):
		return t, t, nil
	}
	return t, t.Add(time.Second - time.Microsecond), nil
}

// parseClock parses a time of day with an optional date and zone.
func parseClock(clock, s string, now time.Time) (time.Time, bool) {
	for _, layout := range []string{clock, clock + "Z07:00"} {
		if t, err := time.ParseInLocation(time.DateOnly+"T"+layout, strings.Replace(s, " ", "T", 1), now.Location()); err == nil {
			return t, true
		}
		for days := 1; days >= -2; days-- { // the date may differ in the given zone
			date := now.AddDate(0, 0, days).Format(time.DateOnly)
			if t, err := time.ParseInLocation(time.DateOnly+"T"+layout, date+"T"+s, now.Location()); err == nil && !t.After(now) {
				return t, true
			}
		}
	}
	return time.Time{}, false
}
