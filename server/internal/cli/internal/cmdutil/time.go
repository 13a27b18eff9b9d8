package cmdutil

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/xhit/go-str2duration/v2"
	"google.golang.org/protobuf/types/known/timestamppb"
)

var (
	errTimeSyntax = errors.New(`must be a time such as 03:12, "2027-01-02 03:12" or 2027-01-02T03:12:00Z, or an age such as "10m ago"`)
	offsetPattern = regexp.MustCompile(` ?([+-]\d\d):?(\d\d)$`)
)

// SetTime returns the parser of a flag that takes a time.
func SetTime(to **timestamppb.Timestamp) func(string) error {
	return func(s string) error {
		t, _, err := ParseTime(s, time.Now())
		*to = timestamppb.New(t)
		return err
	}
}

// ParseTime parses a date, a time of day, both, Unix seconds or an age. The zone defaults to that of now, and a time
// of day means its latest occurrence. last is the end of the day, minute or second that s names, or first
// if s is more precise.
func ParseTime(s string, now time.Time) (first, last time.Time, err error) {
	if s == "now" {
		return now, now, nil
	}
	if age, err := str2duration.ParseDuration(strings.TrimSuffix(s, " ago")); err == nil && age >= 0 {
		return now.Add(-age), now.Add(-age), nil
	}
	if seconds, err := strconv.ParseUint(s, 10, 32); err == nil && seconds >= 1e9 { // a smaller number is a typo
		s = time.Unix(int64(seconds), 0).Format(time.RFC3339)
	}
	if rest, ok := strings.CutPrefix(s, "today"); ok {
		s = now.Format(time.DateOnly) + rest
	}
	if rest, ok := strings.CutPrefix(s, "yesterday"); ok {
		s = now.AddDate(0, 0, -1).Format(time.DateOnly) + rest
	}
	if t, err := time.ParseInLocation(time.DateOnly, s, now.Location()); err == nil {
		return t, t.AddDate(0, 0, 1).Add(-time.Microsecond), nil
	}
	s = offsetPattern.ReplaceAllString(strings.Replace(s, " UTC", "Z", 1), "$1:$2")
	if t, err := parseClock("15:04", s, now); !errors.Is(err, errTimeSyntax) {
		return t, t.Add(time.Minute - time.Microsecond), err
	}
	t, err := parseClock("15:04:05", s, now)
	if strings.ContainsAny(s, ".,") {
		return t, t, err
	}
	return t, t.Add(time.Second - time.Microsecond), err
}

// parseClock parses a time of day with an optional date and zone.
func parseClock(clock, s string, now time.Time) (time.Time, error) {
	layout := time.DateOnly + "T" + clock
	if t, err := parseDateTime(layout, strings.Replace(s, " ", "T", 1), now.Location()); !errors.Is(err, errTimeSyntax) {
		return t, err
	}
	for days := 1; days >= -2; days-- { // the date may differ in the given zone
		date := now.AddDate(0, 0, days).Format(time.DateOnly)
		if t, err := parseDateTime(layout, date+"T"+s, now.Location()); !t.After(now) {
			return t, err
		}
	}
	return time.Time{}, errTimeSyntax
}

// parseDateTime parses layout with an optional zone. If a change of daylight saving time skips or
// repeats a local time, it returns the earlier interpretation with an error.
func parseDateTime(layout, s string, local *time.Location) (time.Time, error) {
	if t, err := time.Parse(layout+"Z07:00", s); err == nil {
		return t, nil
	}
	wall, err := time.Parse(layout, s)
	if err != nil {
		return time.Time{}, errTimeSyntax
	}
	offsetAt := func(t time.Time) time.Duration {
		_, seconds := t.In(local).Zone()
		return time.Duration(seconds) * time.Second
	}
	before, after := offsetAt(wall.AddDate(0, 0, -1)), offsetAt(wall.AddDate(0, 0, 1))
	early, late := wall.Add(-max(before, after)), wall.Add(-min(before, after))
	if offsetAt(early) != offsetAt(late) {
		return early, fmt.Errorf("a clock change skips or repeats this local time; append the offset %s or %s",
			early.In(local).Format("-07:00"), late.In(local).Format("-07:00"))
	}
	return wall.Add(-offsetAt(early)), nil
}
