package doctor

import (
	"fmt"
	"strings"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/catalog"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/view"
)

const (
	minTokenValidity = 14 * day // as for the alert
	// expiredTokenAge is how long an expired token is reported. A client that still needed it has been missed by then.
	expiredTokenAge = catalog.ExpiredTokenRetentionMillis * time.Millisecond
	maxQuotaUsage   = 0.9
	// maxListed bounds the findings of the checks whose input is a long list.
	maxListed = 10

	quotaRemedy = "raise the quota with `holdfast quota set`, or find leaked locks with `holdfast sessions` and revoke them"
)

// Token is an API token that is not revoked.
type Token struct {
	ID, Name string
	Expiry   time.Time
	// Replaced is set if a token of the same name expires later.
	Replaced bool
}

// Quota is the usage of the tenant that is closest to one limit in the policy.
type Quota struct {
	view.QuotaPeak
	// Forecast is zero unless the usage is rising steadily.
	Forecast Forecast
}

func (q Quota) ratio() float64 { return float64(q.Used) / float64(q.Max) }

func (e *exam) tokens() bool {
	if !e.facts.Authenticates {
		return false
	}
	for _, token := range e.facts.Tokens {
		left, subject := token.Expiry.Sub(e.now), "an API token"
		if e.facts.WithNames {
			subject = fmt.Sprintf("API token %s of token:%s", token.ID, token.Name)
		}
		switch at := token.Expiry.UTC().Format(time.RFC3339); {
		case left >= minTokenValidity, token.Replaced && left <= 0:
		case token.Replaced:
			e.report(Note, "make sure that its clients have switched, and revoke it", "%s expires at %s, and has a successor", subject, at)
		default:
			e.report(Warning, "give its clients a new token of the same name from `holdfast auth token create`, "+
				"or revoke it if it is not needed; see `holdfast auth token list`", "%s %s at %s", subject, expiryVerb(left), at)
		}
	}
	e.truncate("holdfast auth token list")
	e.requireQuorum()
	return true
}

// truncate keeps maxListed findings, most severe first, and summarizes the rest.
func (e *exam) truncate(command string) {
	sortFindings(e.findings)
	if rest := len(e.findings) - maxListed; rest > 0 {
		severity := e.findings[maxListed].Severity
		e.findings = e.findings[:maxListed]
		e.report(severity, "see `"+command+"`", "%d more are not listed", rest)
	}
}

func (e *exam) quotas() bool {
	if len(e.facts.Quotas) == 0 {
		return false
	}
	for _, q := range e.facts.Quotas {
		if q.ratio() >= maxQuotaUsage {
			e.report(Warning, quotaRemedy, "%s uses %d of its quota of %d %s", e.tenant(q), q.Used, q.Max, q.Resource)
		}
	}
	e.truncate("holdfast quota get")
	e.requireQuorum()
	return true
}

// tenant names a tenant if the caller may see the name, or if the metrics reveal it anyway.
func (e *exam) tenant(q Quota) string {
	if q.Tenant != "" && (e.facts.WithNames || q.Tenant == q.Quota) {
		return fmt.Sprintf("%s %s", q.Scope, q.Tenant)
	}
	return fmt.Sprintf("a %s with the quota for %s", q.Scope, q.Quota)
}

func (e *exam) forecasts() bool {
	for _, q := range e.facts.Quotas {
		e.forecast(q.Forecast, quotaRemedy, fmt.Sprintf("%s reaches its quota of %d %s", e.tenant(q), q.Max, q.Resource))
	}
	e.truncate("holdfast quota get")
	var young []member
	for _, m := range e.examined() {
		for _, f := range m.exam.GetForecasts() {
			remedy := diskRemedy
			if f.GetResource() == memoryResource {
				remedy = memoryRemedy
			}
			e.forecast(Forecast{f.GetRemaining().AsDuration(), f.GetWindow().AsDuration()}, remedy,
				fmt.Sprintf("the %s of %s runs out", f.GetResource(), m.GetNodeId()))
		}
		if m.exam.GetForecastHistory().AsDuration() < minHistory {
			young = append(young, m)
		}
	}
	if len(young) > 0 {
		e.report(Note, "run the doctor again when the nodes have been up for "+approximate(minHistory),
			"there is not enough data yet to forecast the usage of %s", ids(young))
	}
	return true
}

func (e *exam) forecast(f Forecast, remedy, event string) {
	if f.Window == 0 {
		return
	}
	severity := Note
	if f.isUrgent() {
		severity = Warning
	}
	e.report(severity, remedy, "%s in %s, at the rate of the last %s", event, approximate(f.Remaining), approximate(f.Window))
}

// approximate formats a duration in the largest unit of which it has at least two.
func approximate(d time.Duration) string {
	unit, name := time.Second, "seconds"
	switch {
	case d >= 2*day:
		unit, name = day, "days"
	case d >= 2*time.Hour:
		unit, name = time.Hour, "hours"
	case d >= 2*time.Minute:
		unit, name = time.Minute, "minutes"
	}
	n := int64(d.Round(unit) / unit)
	if n == 1 {
		name = strings.TrimSuffix(name, "s")
	}
	return fmt.Sprintf("%d %s", n, name)
}
