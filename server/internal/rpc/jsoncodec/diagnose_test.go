package jsoncodec

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
)

const uint64Range = "from 0 to 18446744073709551615"

func TestUnmarshalExplainsMalformedJSON(t *testing.T) {
	for _, c := range []struct{ body, field, message string }{
		{``, "body", "body: empty; send a JSON object, such as {}"},
		{"  \n", "body", "body: empty; send a JSON object, such as {}"},
		{`{"name": "a"`, "body", "body: incomplete or too deeply nested JSON"},
		{"{\n  \"name\": a\n}", "body", "body: invalid JSON at line 2, column 11: invalid value a"},
		{"{\"owner\": \"\u00e9\u00e9\u00e9\",\n\"metadata\": \"\u00e9\u00e9\u00e9\u00e9\u00e9\u00e9\u00e9\u00e9\u00e9\", \"name\": 5}", "name", "name: invalid value for string field name: 5"},
		{`{"name": "a",}`, "body", "body: invalid JSON at line 1, column 14: unexpected token }"},
		{`{'name': 'a'}`, "body", "body: invalid JSON at line 1, column 2: invalid value '"},
		{`name=a`, "body", "body: invalid JSON at line 1, column 1: invalid value name"},
		{`{} {}`, "body", "body: invalid JSON at line 1, column 4: unexpected token {"},
		{`[]`, "body", "body: expected an object"},
		{`null`, "body", "body: expected an object"},
		{`"x"`, "body", `body: expected an object`},
		{`{"nmae": "a"}`, "nmae", "nmae: unknown field"},
		{`{"claims": [{"name": "a"}, {"name": "b", "md": 1}]}`, "claims[1].md", "claims[1].md: unknown field"},
		{`{"claims": {"name": "a"}}`, "claims", "claims: expected an array"},
		{`{"claims": ["a"]}`, "claims[0]", `claims[0]: expected an object`},
		{`{"name": 5}`, "name", "name: invalid value for string field name: 5"},
		{`{"name": ["a"]}`, "name", "name: invalid value for string field name: ["},
		{`{"wait": 5}`, "wait", "wait: not a duration"},
		{`{"wait": "5"}`, "wait", `wait: not a duration`},
		{`{"wait": "5m"}`, "wait", `wait: not a duration`},
		{`{"lockDelay": "1s", "max_hold": {}}`, "max_hold", "max_hold: not a duration"},
		{`{"mode": "exclusive"}`, "mode", `mode: invalid value for enum field mode: "exclusive"`},
		{`{"sessionId": "x"}`, "session_id", `session_id: invalid value for uint64 field sessionId: "x"; ` + uint64Range},
		{`{"sessionId": 1.5}`, "session_id", `session_id: invalid value for uint64 field sessionId: 1.5; ` + uint64Range},
		{`{"reentrant": "yes"}`, "reentrant", `reentrant: invalid value for bool field reentrant: "yes"`},
		{`{"name": "\ud800"}`, "name", "name: invalid escape sequence"},
		{`{"name": "\ud800abcdef"}`, "name", `name: invalid escape code "abcdef" in string`},
		{"{\"name\": \"\xff\"}", "name", "name: invalid UTF-8 in string"},
		{`{"sessionId": "` + strings.Repeat("y", 1000) + `"}`, "session_id",
			`session_id: invalid value for uint64 field sessionId: "` + strings.Repeat("y", 85) + "; " + uint64Range},
		{`{"x` + strings.Repeat("y", 1000) + `": 1}`, "x" + strings.Repeat("y", 63) + "...",
			"x" + strings.Repeat("y", 63) + "...: unknown field"},
		{strings.Repeat(`[`, 100_000), "body", "body: expected an object"},
		{strings.Repeat(`[`, 100) + strings.Repeat(`]`, 100), "body", "body: expected an object"},
	} {
		request := &v1.AcquireRequest{}
		got := unmarshalError(t, c.body, request)
		if got.GetField() != c.field || got.GetMessage() != c.message {
			t.Errorf("%.80s:\n got  %s: %s\n want %s: %s", c.body, got.GetField(), got.GetMessage(), c.field, c.message)
		}
	}
}

// HF-10.6: errors name the field and its limit even if protojson rejects the value before request
// validation sees it.
func TestUnmarshalReportsFieldLimits(t *testing.T) {
	for _, c := range []struct {
		request              proto.Message
		body, field, problem string
		limit                string
	}{
		{&v1.AcquireRequest{}, `{"sessionId":-1}`, "session_id", "invalid value for uint64 field sessionId: -1", uint64Range},
		{&v1.AcquireRequest{}, `{"sessionId":"-1"}`, "session_id", `invalid value for uint64 field sessionId: "-1"`, uint64Range},
		{&v1.AcquireRequest{}, `{"sessionId":18446744073709551616}`, "session_id",
			"invalid value for uint64 field sessionId: 18446744073709551616", uint64Range},
		{&v1.AcquireRequest{}, `{"sessionId":007}`, "session_id", "invalid value 007", uint64Range},
		{&v1.AcquireRequest{}, `{"sessionId":"007"}`, "session_id", `invalid value for uint64 field sessionId: "007"`, uint64Range},
		{&v1.AcquireRequest{}, `{"sessionId":[1]}`, "session_id", "invalid value for uint64 field sessionId: [", uint64Range},
		{&v1.AcquireRequest{}, `{"priority":3000000000}`, "priority", "invalid value for int32 field priority: 3000000000", "from -100 to 100"},
		{&v1.AcquireRequest{}, `{"priority":-3000000000}`, "priority", "invalid value for int32 field priority: -3000000000", "from -100 to 100"},
		{&v1.AcquireRequest{}, `{"priority":"low"}`, "priority", `invalid value for int32 field priority: "low"`, "from -100 to 100"},
		{&v1.ReleaseRequest{}, `{"grantId":9223372036854775808}`, "grant_id",
			"invalid value for int64 field grantId: 9223372036854775808", "from -9223372036854775808 to 9223372036854775807"},
		{&v1.ListLocksRequest{}, `{"pageSize":-1}`, "page_size", "invalid value for uint32 field pageSize: -1", "at most 1000"},
		{&v1.ListLocksRequest{}, `{"pageSize":4294967296}`, "page_size", "invalid value for uint32 field pageSize: 4294967296", "at most 1000"},
		{&v1.AcquireRequest{}, `{"claims":[{"name":"a"},{"name":"b","permits":-1}]}`, "claims[1].permits",
			"invalid value for uint32 field permits: -1", "from 0 to 4294967295"},
		{&v1.AcquireRequest{}, `{"wait":"999999999999999s"}`, "wait", "999999999999999s is above the maximum", "at most 24h"},
		{&v1.AcquireRequest{}, `{"wait":"-999999999999999s"}`, "wait", "negative", "at least 0s"},
		{&v1.AcquireRequest{}, `{"lease":"` + strings.Repeat("9", 400) + `s"}`, "lease",
			strings.Repeat("9", 64) + "... is above the maximum", "at most 30d"},
		{&v1.OpenSessionRequest{}, `{"ttl":"315576000001s"}`, "ttl", "315576000001s is above the maximum", "at most 24h"},
		{&v1.AcquireRequest{}, `{"wait":"05s"}`, "wait", `not a duration`, ""},
		{&v1.AcquireRequest{}, `{"wait":"1-1s"}`, "wait", `not a duration`, ""},
		{&v1.AcquireRequest{}, `{"wait":"s"}`, "wait", `not a duration`, ""},
		{&v1.AcquireRequest{}, `{"mode":3000000000}`, "mode", "invalid value for enum field mode: 3000000000", ""},
		{&v1.AcquireRequest{}, `{"mode":1.5}`, "mode", "invalid value for enum field mode: 1.5", ""},
		{&v1.AcquireRequest{}, `{"claims":[null]}`, "claims[0]", "expected an object", ""},
		{&v1.AcquireRequest{}, `{"name":"a","name":"b"}`, "name", `duplicate field "name"`, ""},
		{&v1.AcquireRequest{}, `{"maxHold":null,"max_hold":null}`, "max_hold", `duplicate field "max_hold"`, ""},
		{&v1.ExecuteRequest{}, `{"operations":[{},{"acquire":{"name":"a","sessionId":1,"session_id":1}}]}`,
			"operations[1].acquire.session_id", `duplicate field "session_id"`, ""},
		{&v1.ExecuteRequest{}, `{"operations":[{"acquire":{},"renew":null,"release":{}}]}`, "operations[0].release",
			`error parsing "release", oneof holdfast.v1.Operation.operation is already set`, ""},
		// Unusual but valid values must not be blamed for an error in a later field.
		{&v1.AcquireRequest{}, `{"sessionId":1e3,"requestId":"1.0","wait":"+.5s","mode":5,"reentrant":null,"claims":[],"name":5}`,
			"name", "invalid value for string field name: 5", ""},
	} {
		got := unmarshalError(t, c.body, c.request)
		message := c.field + ": " + c.problem
		if c.limit != "" {
			message += "; " + c.limit
		}
		if got.GetField() != c.field || got.GetMessage() != message || got.GetLimit() != c.limit {
			t.Errorf("%.80s:\n got  %s: %s (%s)\n want %s: %s", c.body,
				got.GetField(), got.GetMessage(), got.GetLimit(), c.field, message)
		}
	}
	ttl := unmarshalError(t, `{"ttl":"999999999999999s"}`, &v1.OpenSessionRequest{})
	if ttl.GetReason() != apierror.InvalidTTL {
		t.Errorf("ttl: got reason %v, want INVALID_TTL", ttl.GetReason())
	}
}

// unmarshalError decodes an invalid body and returns the error.
func unmarshalError(t *testing.T, body string, request proto.Message) *v1.Error {
	t.Helper()
	err := Unmarshal([]byte(body), request)
	if err == nil {
		t.Fatalf("Unmarshal(%.80s) succeeded, want an error", body)
	}
	return err
}
