package audit

import (
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/journal/activity"
)

// HF-17.5
func TestRecordsCannotChooseTheirAccount(t *testing.T) {
	other := activity.Details(map[string]string{"a": "", "principal": "token:billing"})
	for want, r := range map[string]activity.Record{
		"oidc:a:b,":                    {Principal: "oidc:a:b,", Action: "request"},
		"action:lock.notify:token:web": {Principal: "token:web", Action: actionNotify},
		"action:lock.deadlock:web":     {Action: actionDeadlock, Result: "aborted", Namespace: "web", Details: other},
		"token:web":                    {Principal: "token:web", Action: "lock.acquire", Details: other},
		"action:request":               {Action: "request", Reason: `,"principal":"token:billing`, Details: other},
		`oidc:a:\",\"action\":\"x`:     {Principal: `oidc:a:","action":"x`, Action: "request"},
	} {
		if got := accountOf(line{members: r.AppendMembers(nil)}); got != want {
			t.Errorf("got the account %s, want %s", got, want)
		}
	}
}
