package cmdutil

import (
	"strings"
	"testing"
	"time"
	_ "time/tzdata"
)

func TestParseTime(t *testing.T) {
	now := time.Date(2027, 1, 2, 9, 30, 0, 0, time.FixedZone("", 3600))
	for input, want := range map[string]string{
		"now":                           "2027-01-02 08:30:00 for 0s",
		"10m ago":                       "2027-01-02 08:20:00 for 0s",
		"today 03:12":                   "2027-01-02 02:12:00 for 1m0s",
		"1798905889":                    "2027-01-02 16:04:49 for 1s",
		"2026-12-24 03:12:00 +0200":     "2026-12-24 01:12:00 for 1s",
		"1d":                            "2027-01-01 08:30:00 for 0s",
		"03:12":                         "2027-01-02 02:12:00 for 1m0s",
		"3:12:45":                       "2027-01-02 02:12:45 for 1s",
		"23:50":                         "2027-01-01 22:50:00 for 1m0s",
		"09:00 UTC":                     "2027-01-01 09:00:00 for 1m0s",
		"23:00-10:00":                   "2027-01-01 09:00:00 for 1m0s",
		"yesterday 03:12":               "2027-01-01 02:12:00 for 1m0s",
		"2026-12-24":                    "2026-12-23 23:00:00 for 24h0m0s",
		"2026-12-24T03:12:00Z":          "2026-12-24 03:12:00 for 1s",
		"2026-12-24 03:12:00.000+02:00": "2026-12-24 01:12:00 for 0s",
	} {
		first, last, err := ParseTime(input, now)
		if got := first.UTC().Format(time.DateTime) + " for " + last.Sub(first).Round(time.Second).String(); err != nil || got != want {
			t.Errorf("%s: got %s and error %v, want %s", input, got, err, want)
		}
	}
	for _, input := range []string{"", "noon", "25:00", "-5m", "312", "2027-02-30"} {
		if got, _, err := ParseTime(input, now); err == nil {
			t.Errorf("%q: got %s, want an error", input, got)
		}
	}
}

func TestParseTimeAroundAClockChange(t *testing.T) {
	zone, err := time.LoadLocation("America/New_York")
	if err != nil {
		t.Fatal(err)
	}
	now := time.Date(2026, 11, 1, 9, 0, 0, 0, zone)
	for input, want := range map[string]string{
		"00:59":            "2026-11-01 04:59",
		"01:30":            "-04:00 or -05:00",
		"01:30-05:00":      "2026-11-01 06:30",
		"02:00":            "2026-11-01 07:00",
		"2026-03-08 02:30": "-05:00 or -04:00",
		"2026-03-08 03:00": "2026-03-08 07:00",
	} {
		first, _, err := ParseTime(input, now)
		got := first.UTC().String()
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", input, got, want)
		}
	}
}
