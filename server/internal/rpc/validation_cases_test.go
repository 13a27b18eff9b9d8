package rpc

import (
	"fmt"
	"slices"
	"strings"
)

// methodCases holds the valid and invalid requests of one method.
type methodCases struct {
	valid []string // JSON
	bad   []badRequest
}

// badRequest is an invalid request in JSON and its expected error.
type badRequest struct {
	body   string
	reason string // without the ERROR_REASON_ prefix
	field  string
	limit  string
}

func manyClaims(n int) string {
	var claims []string
	for i := range n {
		claims = append(claims, fmt.Sprintf(`{"name":"a/%d"}`, i))
	}
	return strings.Join(claims, ",")
}

const (
	invalidArgument = "INVALID_ARGUMENT"
	invalidName     = "INVALID_NAME"
	invalidMode     = "INVALID_MODE"
	invalidTTL      = "INVALID_TTL"
)

// badNames returns one request for each kind of invalid name, substituted for %s in format.
func badNames(format, field string) []badRequest {
	return []badRequest{
		{fmt.Sprintf(format, filler(513)), invalidName, field, "at most 512 bytes"},
		{fmt.Sprintf(format, strings.Repeat("a/", 32)+"a"), invalidName, field, "at most 32 segments"},
		{fmt.Sprintf(format, "/a"), invalidName, field, ""},
		{fmt.Sprintf(format, "a//b"), invalidName, field, ""},
		{fmt.Sprintf(format, "a/../b"), invalidName, field, ""},
		{fmt.Sprintf(format, "a/ b"), invalidName, field, ""},
		{fmt.Sprintf(format, "$sys/a"), invalidName, field, ""},
		{fmt.Sprintf(format, `a\u0000b`), invalidName, field, ""},
		{fmt.Sprintf(format, `a\ufffd`), invalidName, field, ""},
	}
}

func badNamespaces(format string) []badRequest {
	return []badRequest{
		{fmt.Sprintf(format, "Big"), invalidArgument, "namespace", ""},
		{fmt.Sprintf(format, "a/b"), invalidArgument, "namespace", "a to z, 0 to 9 and -"},
		{fmt.Sprintf(format, "system"), invalidArgument, "namespace", ""},
		{fmt.Sprintf(format, filler(64)), invalidArgument, "namespace", "at most 63 bytes"},
	}
}

// validationCases must have an entry for every API method.
var validationCases = map[string]methodCases{
	"LockService/Execute": {
		valid: []string{
			`{"sessionId":1,"operations":[{"acquire":{"name":"a"}}]}`,
			`{"sessionId":1,"operations":[{"acquire":{"claims":[{"name":"a"}]}}]}`,
			`{"sessionId":1,"operations":[{"release":{"grantId":1}}]}`,
			`{"sessionId":1,"operations":[{"convert":{"grantId":1,"name":"a","mode":"MODE_SHARED"}}]}`,
			`{"sessionId":1,"operations":[{"renew":{"grantId":1}}]}`,
			`{"sessionId":1,"operations":[{"cancel":{"requestId":1}}]}`,
		},
		bad: slices.Concat([]badRequest{
			{`{}`, invalidArgument, "session_id", "at least 1"},
			{`{"sessionId":1}`, invalidArgument, "operations", "1 to 1024 operations"},
			{`{"sessionId":1,"operations":[{}]}`, invalidArgument, "operations[0]",
				"one of acquire, release, convert, renew, cancel"},
			{`{"sessionId":1,"operations":[` + strings.Repeat(`{"renew":{"grantId":1}},`, 1024) +
				`{"renew":{"grantId":1}}]}`, invalidArgument, "operations", "at most 1024"},
			{`{"sessionId":1,"operations":[` + strings.TrimSuffix(strings.Repeat(
				`{"acquire":{"name":"a","metadata":"`+filler(4096)+`"}},`, 64), ",") + `]}`,
				invalidArgument, "operations", "at most 262144 bytes (256 KiB)"},
			{`{"sessionId":1,"operations":[{"renew":{"grantId":1}},{"acquire":{"claims":[{"name":"a"},{"name":"/"}]}}]}`,
				invalidName, "operations[1].acquire.claims[1].name", ""},
			{`{"sessionId":1,"operations":[{"acquire":{"name":"a","sessionId":2}}]}`,
				invalidArgument, "operations[0].acquire.session_id", ""},
			{`{"sessionId":1,"operations":[{"acquire":{"name":"a","acked":2}}]}`,
				invalidArgument, "operations[0].acquire.acked", ""},
			{`{"sessionId":1,"operations":[{"acquire":{"name":"a","namespace":"x"}}]}`,
				invalidArgument, "operations[0].acquire.namespace", ""},
			{`{"sessionId":1,"operations":[{"acquire":{"name":"a","ttl":"9s"}}]}`,
				invalidArgument, "operations[0].acquire.ttl", ""},
			{`{"sessionId":1,"operations":[{"acquire":{"name":"a","nonce":"x"}}]}`,
				invalidArgument, "operations[0].acquire.nonce", ""},
			{`{"sessionId":1,"operations":[{"release":{"grantId":1,"sessionId":1}}]}`,
				invalidArgument, "operations[0].release.session_id", ""},
			{`{"sessionId":1,"operations":[{"convert":{"grantId":1,"mode":"MODE_SHARED","sessionId":1}}]}`,
				invalidArgument, "operations[0].convert.session_id", ""},
			{`{"sessionId":1,"operations":[{"renew":{"grantId":1,"acked":1}}]}`,
				invalidArgument, "operations[0].renew.acked", ""},
			{`{"sessionId":1,"operations":[{"cancel":{"requestId":1,"sessionId":1}}]}`,
				invalidArgument, "operations[0].cancel.session_id", ""},
			{`{"sessionId":1,"operations":[{"cancel":{}}]}`,
				invalidArgument, "operations[0].cancel.request_id", "at least 1"},
			{`{"sessionId":1,"operations":[{"release":{}}]}`,
				invalidArgument, "operations[0].release.grant_id", "at least 1"},
			{`{"sessionId":1,"operations":[{"acquire":{"name":"a","wait":"86401s"}}]}`,
				invalidArgument, "operations[0].acquire.wait", "at most 24h"},
		}, badNames(`{"sessionId":1,"operations":[{"acquire":{"name":"%s"}}]}`, "operations[0].acquire.name")),
	},
	"LockService/Acquire": {
		valid: []string{
			`{"name":"a","nonce":"n","namespace":"x","ttl":"30s"}`,
			`{"claims":[{"name":"a"},{"name":"b"}]}`,
			`{"name":"a","sessionId":1,"requestId":1,"acked":1}`,
		},
		bad: slices.Concat([]badRequest{
			{`{}`, invalidName, "name", "set name or claims"},
			{`{"name":"a","claims":[{"name":"b"}]}`, invalidArgument, "name", ""},
			{`{"mode":"MODE_SHARED","claims":[{"name":"b"}]}`, invalidArgument, "mode", ""},
			{`{"mode":6,"name":"b"}`, invalidMode, "mode", ""},
			{`{"mode":-1,"name":"b"}`, invalidMode, "mode", ""},
			{`{"claims":[` + manyClaims(65) + `]}`, invalidArgument, "claims", "at most 64"},
			{`{"claims":[{"name":"a"},{"name":"b"},{"name":"a"}]}`, invalidArgument, "claims[2].name", "names must be unique"},
			{`{"claims":[{"name":"a"},{}]}`, invalidName, "claims[1].name", "1 to 32 segments"},
			{`{"claims":[{"name":"a","mode":7}]}`, invalidMode, "claims[0].mode", ""},
			{`{"claims":[{"name":"a","permits":1000001}]}`, invalidArgument, "claims[0].permits", "from 1 to 1000000"}, // HF-3.5, HF-27.1
			{`{"claims":[{"name":"a"}],"permits":2}`, invalidArgument, "permits", ""},
			{`{"claims":[{"name":"a"}],"take":2}`, invalidArgument, "take", ""},
			{`{"name":"a","permits":2,"take":3}`, invalidArgument, "take", "from 1 to 2"},
			{`{"name":"a","take":1000001}`, invalidArgument, "take", "from 1 to 1000000"},
			{`{"name":"a","permits":2,"mode":"MODE_SHARED"}`, invalidMode, "mode", "leave it unset"},
			{`{"name":"a","numbered":true}`, invalidArgument, "numbered", ""}, // HF-27.10
			{`{"name":"a","permits":2,"slots":[1]}`, invalidArgument, "slots", ""},
			{`{"name":"a","take":65,"numbered":true}`, invalidArgument, "take", "at most 64"},
			{`{"name":"a","take":1,"numbered":true,"slots":[1000000]}`, invalidArgument, "slots", "from 0 to 999999"},
			{`{"name":"a","take":1,"numbered":true,"slots":[` + strings.Repeat("0,", 64) + `0]}`, invalidArgument, "slots", "at most 64"},
			{`{"claims":[{"name":"a","take":1}],"numbered":true}`, invalidArgument, "numbered", ""},
			{`{"claims":[{"name":"a","take":1}],"slots":[0]}`, invalidArgument, "slots", ""},
			{`{"claims":[{"name":"a","take":64,"numbered":true},{"name":"b","take":1,"numbered":true}]}`, invalidArgument, "claims", "at most 64 in a request"},
			{`{"name":"a","wait":"-1s"}`, invalidArgument, "wait", "at least 0s"},
			{`{"name":"a","wait":"86400.001s"}`, invalidArgument, "wait", "at most 24h"},
			{`{"name":"a","wait":"315576000000s"}`, invalidArgument, "wait", "at most 24h"},
			{`{"name":"a","lease":"0s"}`, invalidArgument, "lease", "at least 100ms"},
			{`{"name":"a","lease":"0.099999999s"}`, invalidArgument, "lease", "at least 100ms"},
			{`{"name":"a","lease":"2592000.000000001s"}`, invalidArgument, "lease", "at most 30d"},
			{`{"name":"a","maxHold":"0.05s"}`, invalidArgument, "max_hold", "at least 100ms"},
			{`{"name":"a","maxHold":"2592001s"}`, invalidArgument, "max_hold", "at most 30d"},
			{`{"name":"a","lockDelay":"61s"}`, invalidArgument, "lock_delay", "at most 1m"},
			{`{"name":"a","declaration":{}}`, invalidArgument, "declaration.id", "1 to 128 bytes"},
			{`{"name":"a","declaration":{"id":"j"}}`, invalidArgument, "declaration.claims", "1 to 64 names, counting ancestors"},
			{`{"name":"a","declaration":{"id":"j","claims":[{"name":"a"},{"name":"a"}]}}`, invalidArgument, "declaration.claims[1].name", "names must be unique"},
			{`{"name":"a","declaration":{"id":"j","claims":[{"name":"a"},{"name":"b` + strings.Repeat("/x", 31) + `"},{"name":"c` + strings.Repeat("/x", 31) + `"}]}}`,
				invalidArgument, "declaration.claims", "1 to 64 names, counting ancestors"},
			{`{"name":"a","parents":[{}]}`, invalidArgument, "parents[0].grant_id", "at least 1"},
			{`{"name":"a","parents":[` + strings.Repeat(`{"grantId":1},`, 256) + `{"grantId":1}]}`, invalidArgument, "parents", "at most 256"},
			{`{"name":"a","enclosing":[{}]}`, invalidArgument, "enclosing[0].grant_id", "at least 1"},
			{`{"name":"a","parents":[{"grantId":1}],"enclosing":[` + strings.Repeat(`{"grantId":1},`, 255) + `{"grantId":1}]}`, invalidArgument, "enclosing", "at most 256"},
			{`{"name":"a","ttl":"0.5s"}`, invalidTTL, "ttl", "at least 1s"},
			{`{"name":"a","ttl":"0s"}`, invalidTTL, "ttl", "at least 1s"},
			{`{"name":"a","ttl":"86401s"}`, invalidTTL, "ttl", "at most 24h"},
			{`{"name":"a","priority":101}`, invalidArgument, "priority", "from -100 to 100"},
			{`{"name":"a","priority":-2147483648}`, invalidArgument, "priority", "from -100 to 100"},
			{`{"name":"a","onDeadlock":3}`, invalidArgument, "on_deadlock", ""},
			{`{"name":"a","owner":"` + filler(129) + `"}`, invalidArgument, "owner", "at most 128 bytes"},
			{`{"name":"a","nonce":"` + filler(129) + `"}`, invalidArgument, "nonce", "at most 128 bytes"},
			{`{"name":"a","metadata":"` + filler(4097) + `"}`, invalidArgument, "metadata", "at most 4096 bytes"},
			{`{"name":"a","requestId":1}`, invalidArgument, "request_id", ""},
			{`{"name":"a","acked":1}`, invalidArgument, "acked", ""},
			{`{"name":"a","sessionId":1,"nonce":"x"}`, invalidArgument, "nonce", ""},
			{`{"name":"a","sessionId":1,"ttl":"30s"}`, invalidArgument, "ttl", ""},
			{`{"name":"a","sessionId":1,"namespace":"x"}`, invalidArgument, "namespace", ""},
		}, badNames(`{"name":"%s"}`, "name"), badNamespaces(`{"name":"a","namespace":"%s"}`)),
	},
	"LockService/Release": {
		valid: []string{`{"sessionId":1,"grantId":1}`},
		bad: []badRequest{
			{`{}`, invalidArgument, "grant_id", "at least 1"},
			{`{"grantId":1}`, invalidArgument, "session_id", "at least 1"},
			{`{"grantId":-1}`, invalidArgument, "grant_id", "at least 1"},
			{`{"grantId":"-9223372036854775808","sessionId":1,"requestId":1}`, invalidArgument, "grant_id", "at least 1"},
		},
	},
	"LockService/Convert": {
		valid: []string{`{"sessionId":1,"grantId":1,"name":"a","mode":"MODE_SHARED"}`, `{"sessionId":1,"grantId":1,"name":"a","drop":true}`},
		bad: slices.Concat([]badRequest{
			{`{}`, invalidArgument, "grant_id", "at least 1"},
			{`{"grantId":1}`, invalidArgument, "session_id", "at least 1"},
			{`{"grantId":-5,"mode":3}`, invalidArgument, "grant_id", "at least 1"},
			{`{"sessionId":1,"grantId":1}`, invalidMode, "mode", "set mode or drop"},
			{`{"sessionId":1,"grantId":1,"mode":9}`, invalidMode, "mode", ""},
			{`{"sessionId":1,"grantId":1,"mode":3,"name":"a","drop":true}`, invalidArgument, "mode", ""},
			{`{"sessionId":1,"grantId":1,"drop":true}`, invalidName, "name", "1 to 32 segments"},
			{`{"sessionId":1,"grantId":1,"mode":3,"wait":"-0.000000001s"}`, invalidArgument, "wait", "at least 0s"},
			{`{"sessionId":1,"grantId":1,"mode":3,"wait":"90000s"}`, invalidArgument, "wait", "at most 24h"},
			{`{"sessionId":1,"grantId":1,"mode":3,"priority":-101}`, invalidArgument, "priority", "from -100 to 100"},
			{`{"sessionId":1,"grantId":1,"mode":3,"onDeadlock":-1}`, invalidArgument, "on_deadlock", ""},
		}, badNames(`{"sessionId":1,"grantId":1,"mode":3,"name":"%s"}`, "name")),
	},
	"LockService/Renew": {
		valid: []string{`{"sessionId":1,"grantId":1}`},
		bad: []badRequest{
			{`{"sessionId":1,"grantId":1,"shortenAfter":5,"lease":"1s"}`, invalidArgument, "shorten_after", ""},
			{`{"sessionId":1,"grantId":1,"shortenAfter":5,"metadata":""}`, invalidArgument, "metadata", ""}, // HF-5.7
			{`{"sessionId":1,"grantId":1,"metadata":"` + filler(4097) + `"}`, invalidArgument, "metadata", "at most 4096 bytes"},
			{`{}`, invalidArgument, "grant_id", "at least 1"},
			{`{"grantId":1}`, invalidArgument, "session_id", "at least 1"},
			{`{"grantId":-1}`, invalidArgument, "grant_id", "at least 1"},
		},
	},
	"LockService/Cancel": {
		valid: []string{`{"sessionId":1,"requestId":1}`},
		bad: []badRequest{
			{`{}`, invalidArgument, "session_id", "at least 1"},
			{`{"sessionId":1}`, invalidArgument, "request_id", "at least 1"},
			{`{"requestId":1}`, invalidArgument, "session_id", "at least 1"},
		},
	},
	"LockService/GetLock": {
		valid: []string{`{"name":"a"}`},
		bad: slices.Concat([]badRequest{
			{`{}`, invalidName, "name", "1 to 32 segments"},
		}, badNames(`{"name":"%s"}`, "name"), badNamespaces(`{"name":"a","namespace":"%s"}`)),
	},
	"LockService/ListLocks": {
		valid: []string{`{}`},
		bad: slices.Concat([]badRequest{
			{`{"pageSize":1001}`, invalidArgument, "page_size", "at most 1000"},
			{`{"pageSize":4294967295}`, invalidArgument, "page_size", "at most 1000"},
			{`{"pageToken":"x"}`, invalidArgument, "page_token", "use next_page_token from the previous page"},
			{`{"pageToken":"` + filler(5000) + `"}`, invalidArgument, "page_token", "at most 1024 bytes"},
			{`{"pageToken":"bDphLy9i"}`, invalidArgument, "page_token", "use next_page_token from the previous page"},
			{`{"pageToken":"czox"}`, invalidArgument, "page_token", "use next_page_token from the previous page"},
		}, badNames(`{"prefix":"%s"}`, "prefix"), badNamespaces(`{"namespace":"%s"}`)),
	},
	"LockService/WatchLocks": {
		valid: []string{`{}`},
		bad: slices.Concat([]badRequest{
			{`{"cursor":"!"}`, invalidArgument, "cursor", "use a cursor returned by this cluster"},
			{`{"cursor":"AAAA"}`, invalidArgument, "cursor", "use a cursor returned by this cluster"},
			{`{"cursor":"` + filler(257) + `"}`, invalidArgument, "cursor", "at most 256 bytes"},
		}, badNames(`{"prefix":"%s"}`, "prefix"), badNamespaces(`{"namespace":"%s"}`)),
	},
	"LockService/ExplainWait": {
		valid: []string{`{"name":"a"}`, `{"sessionId":1,"requestId":1}`, `{"sessionId":1,"requestId":1,"namespace":"a"}`},
		bad: slices.Concat([]badRequest{
			{`{}`, invalidArgument, "session_id", "set session_id and request_id, or name"},
			{`{"sessionId":1}`, invalidArgument, "request_id", "at least 1"},
			{`{"requestId":1}`, invalidArgument, "session_id", "at least 1"},
			{`{"sessionId":1,"requestId":1,"name":"a"}`, invalidArgument, "name", ""},
		}, badNames(`{"name":"%s"}`, "name"), badNamespaces(`{"name":"a","namespace":"%s"}`),
			badNamespaces(`{"sessionId":1,"requestId":1,"namespace":"%s"}`)),
	},
	"SessionService/OpenSession": {
		valid: []string{`{}`},
		bad: slices.Concat([]badRequest{
			{`{"ttl":"0.999s"}`, invalidTTL, "ttl", "at least 1s"},
			{`{"ttl":"-30s"}`, invalidTTL, "ttl", "at least 1s"},
			{`{"ttl":"86400.000000001s"}`, invalidTTL, "ttl", "at most 24h"},
			{`{"metadata":"` + filler(4097) + `"}`, invalidArgument, "metadata", "at most 4096 bytes"},
			{`{"nonce":"` + filler(129) + `"}`, invalidArgument, "nonce", "at most 128 bytes"},
		}, badNamespaces(`{"namespace":"%s"}`)),
	},
	"SessionService/RenewSession": {
		valid: []string{`{"sessionId":1}`},
		bad:   []badRequest{{`{}`, invalidArgument, "session_id", "at least 1"}},
	},
	"SessionService/CloseSession": {
		valid: []string{`{"sessionId":1}`},
		bad:   []badRequest{{`{"abandon":true}`, invalidArgument, "session_id", "at least 1"}},
	},
	"SessionService/ListSessions": {
		valid: []string{`{}`},
		bad: slices.Concat([]badRequest{
			{`{"query":"` + filler(513) + `"}`, invalidArgument, "query", "at most 512 bytes"},
			{`{"pageSize":1001}`, invalidArgument, "page_size", "at most 1000"},
			{`{"pageToken":"#"}`, invalidArgument, "page_token", "use next_page_token from the previous page"},
			{`{"pageToken":"bDph"}`, invalidArgument, "page_token", "use next_page_token from the previous page"},
		}, badNamespaces(`{"namespace":"%s"}`)),
	},
	"SessionService/Events": {
		valid: []string{`{"sessionId":1}`},
		bad: []badRequest{
			{`{}`, invalidArgument, "session_id", "at least 1"},
			{`{"sessionId":1,"cursor":"x"}`, invalidArgument, "cursor", "use a cursor returned by this cluster"},
		},
	},
	"AdminService/RevokeGrant": {
		valid: []string{`{"grantId":1,"sessionId":1}`},
		bad: []badRequest{
			{`{}`, invalidArgument, "grant_id", "at least 1"},
			{`{"grantId":-1}`, invalidArgument, "grant_id", "at least 1"},
			{`{"grantId":1}`, invalidArgument, "session_id", "at least 1"},
			{`{"grantId":1,"namespace":"a"}`, invalidArgument, "session_id", "at least 1"},
			{`{"grantId":1,"sessionId":1,"reason":"` + filler(4097) + `"}`, invalidArgument, "reason", "at most 4096 bytes"},
		},
	},
	"AdminService/RequestRelease": {
		valid: []string{`{"grantId":1,"sessionId":1,"revokeAfter":"1s"}`},
		bad: []badRequest{
			{`{}`, invalidArgument, "grant_id", "at least 1"},
			{`{"grantId":1}`, invalidArgument, "session_id", "at least 1"},
			{`{"grantId":1,"sessionId":1,"revokeAfter":"0s"}`, invalidArgument, "revoke_after", "at least 100ms"},
			{`{"grantId":1,"sessionId":1,"reason":"` + filler(1025) + `"}`, invalidArgument, "reason", "at most 1024 bytes"},
		},
	},
	"AdminService/ClearTombstone": {
		valid: []string{`{"grantId":1,"name":"a"}`},
		bad:   []badRequest{{`{"name":"a"}`, invalidArgument, "grant_id", "at least 1"}},
	},
	"AdminService/Freeze": {
		valid: []string{`{"prefix":"frozen","reason":"repairs"}`},
		bad: []badRequest{
			{`{"prefix":"a"}`, invalidArgument, "reason", "1 to 1024 bytes"},
			{`{"prefix":"a/*/b","reason":"repairs"}`, invalidArgument, "prefix", ""},
			{`{"reason":"` + filler(1025) + `"}`, invalidArgument, "reason", "at most 1024 bytes"},
		},
	},
	"AdminService/Thaw":        {valid: []string{`{"prefix":"frozen"}`}, bad: badNamespaces(`{"namespace":"%s"}`)},
	"AdminService/ListFreezes": {valid: []string{`{}`}, bad: badNamespaces(`{"namespace":"%s"}`)},
	"AdminService/RevokeSession": {
		valid: []string{`{"sessionId":1}`},
		bad: []badRequest{
			{`{}`, invalidArgument, "session_id", "at least 1"},
			{`{"sessionId":1,"reason":"` + filler(4097) + `"}`, invalidArgument, "reason", "at most 4096 bytes"},
		},
	},
	"AuthService/GetSignInOptions": {valid: []string{`{}`}},
	"BrowseService/ListNamespaces": {
		valid: []string{`{}`},
		bad: []badRequest{
			{`{"pageSize":1001}`, invalidArgument, "page_size", "at most 1000"},
			{`{"pageToken":"x"}`, invalidArgument, "page_token", "use next_page_token from the previous page"},
		},
	},
	"BrowseService/ListQuotaUsage": {
		valid: []string{`{}`},
		bad: []badRequest{
			{`{"pageSize":1001}`, invalidArgument, "page_size", "at most 1000"},
			{`{"pageToken":"x"}`, invalidArgument, "page_token", "use next_page_token from the previous page"},
		},
	},
	"BrowseService/ListChildren": {
		valid: []string{`{}`},
		bad: slices.Concat([]badRequest{
			{`{"pageSize":1001}`, invalidArgument, "page_size", "at most 1000"},
			{`{"pageToken":"x"}`, invalidArgument, "page_token", "use next_page_token from the previous page"},
			{`{"parent":"` + filler(513) + `"}`, "INVALID_NAME", "parent", "at most 512 bytes"},
		}, badNamespaces(`{"namespace":"%s"}`)),
	},
	"BrowseService/SearchLocks": {
		valid: []string{`{"query":"a"}`},
		bad: slices.Concat([]badRequest{
			{`{"query":"a","pageToken":"x"}`, invalidArgument, "page_token", "use next_page_token from the previous page"},
			{`{"query":"a","prefix":"` + filler(513) + `"}`, "INVALID_NAME", "prefix", "at most 512 bytes"},
			{`{}`, invalidArgument, "query", "at least 1 byte"},
			{`{"query":"` + filler(513) + `"}`, invalidArgument, "query", "at most 512 bytes"},
		}, badNamespaces(`{"query":"a","namespace":"%s"}`)),
	},
	"BrowseService/ListWaits": {
		valid: []string{`{}`, `{"sample":true}`},
		bad: slices.Concat([]badRequest{
			{`{"pageToken":"dzp4"}`, invalidArgument, "page_token", "use next_page_token from the previous page"},
			{`{"pageSize":1001}`, invalidArgument, "page_size", "at most 1000"},
			{`{"prefix":"` + filler(513) + `"}`, "INVALID_NAME", "prefix", "at most 512 bytes"},
		}, badNamespaces(`{"namespace":"%s"}`)),
	},
	"BrowseService/GetSession": {
		valid: []string{`{"sessionId":"1"}`},
		bad: slices.Concat([]badRequest{
			{`{}`, invalidArgument, "session_id", "at least 1"},
			{`{"sessionId":"1","pageSize":1001}`, invalidArgument, "page_size", "at most 1000"},
		}, badNamespaces(`{"sessionId":"1","namespace":"%s"}`)),
	},
	"BrowseService/PreviewRevoke": {
		valid: []string{`{"sessionId":"1"}`},
		bad: slices.Concat([]badRequest{
			{`{}`, invalidArgument, "session_id", "at least 1"},
			{`{"sessionId":"1","grantId":"-1"}`, invalidArgument, "grant_id", "at least 1"},
		}, badNamespaces(`{"sessionId":"1","namespace":"%s"}`)),
	},
	"StatsService/ListInversions": {valid: []string{`{}`}, bad: badNamespaces(`{"namespace":"%s"}`)},
	"StatsService/GetStats": {
		valid: []string{`{}`, `{"namespace":"*","window":"3600s","limit":100}`},
		bad: slices.Concat([]badRequest{
			{`{"window":"9s"}`, invalidArgument, "window", "10s to 1h"},
			{`{"window":"3601s"}`, invalidArgument, "window", "10s to 1h"},
			{`{"limit":101}`, invalidArgument, "limit", "1 to 100"},
			{`{"namespace":"*","prefix":"a"}`, invalidArgument, "prefix", "a prefix in one namespace"},
		}, badNamespaces(`{"namespace":"%s"}`)),
	},
	"AdminService/ListDeadlocks": {
		valid: []string{`{}`},
		bad: slices.Concat([]badRequest{
			{`{"pageSize":1001}`, invalidArgument, "page_size", "at most 1000"},
		}, badNamespaces(`{"namespace":"%s"}`)),
	},
	"EncryptionService/GetEncryptionStatus":  {valid: []string{`{}`}},
	"EncryptionService/RotateEncryptionKeys": {valid: []string{`{}`}},

	"NamespaceService/GetDirectory": {valid: []string{`{}`}},
	"NamespaceService/MoveNamespace": {
		valid: []string{`{"namespace":"a","cluster":"west"}`},
		bad: slices.Concat([]badRequest{
			{`{"cluster":"west"}`, invalidArgument, "namespace", ""},
			{`{"namespace":"a"}`, invalidArgument, "cluster", "1 to 40 bytes"},
			{`{"namespace":"a","cluster":"west","drainTimeout":"0.099s"}`, invalidArgument, "drain_timeout", "at least 100ms"},
		}, badNamespaces(`{"namespace":"%s","cluster":"west"}`)),
	},
	"NamespaceService/AbortMove": {valid: []string{`{"namespace":"a"}`}, bad: badNamespaces(`{"namespace":"%s"}`)},
	"NamespaceService/ForgetCluster": {
		valid: []string{`{"cluster":"west"}`},
		bad:   []badRequest{{`{"cluster":"west","grace":"86401s"}`, invalidArgument, "grace", "at most 24h"}},
	},
	"NamespaceService/ForceReconcile": {
		valid: []string{`{"cluster":"west"}`},
		bad:   []badRequest{{`{}`, invalidArgument, "cluster", "1 to 40 bytes"}},
	},

	"BackupService/SaveBackup": {valid: []string{`{}`}},

	"HistoryService/ListOutages": {valid: []string{`{}`}, bad: badNamespaces(`{"namespace":"%s"}`)},
	"HistoryService/GetHistory": {
		valid: []string{`{"name":"a"}`},
		bad: slices.Concat([]badRequest{
			{`{"name":"a","pageSize":1001}`, invalidArgument, "page_size", "at most 1000"},
			{`{"name":"a","pageToken":"aDph"}`, invalidArgument, "page_token", "use next_page_token from the previous page"},
			{`{"name":"a","startTime":"2027-01-02T00:00:00Z","endTime":"2027-01-01T00:00:00Z"}`, invalidArgument, "end_time", "start_time or later"},
		}, badNames(`{"name":"%s"}`, "name"), badNamespaces(`{"name":"a","namespace":"%s"}`)),
	},

	"AuditService/GetAuditCheckpoints": {valid: []string{`{}`}},
	"AuditService/ListAuditRecords": {
		valid: []string{`{}`}, bad: []badRequest{{`{"category":"all"}`, invalidArgument, "category", "admin, denials or locks"}},
	},
	"AuthService/WhoAmI":    {valid: []string{`{}`}},
	"AuthService/GetPolicy": {valid: []string{`{}`}},
	"AuthService/CheckAccess": {
		valid: []string{`{"action":"lock","name":"a"}`},
		bad: slices.Concat([]badRequest{
			{`{}`, invalidArgument, "action", "lock, read, revoke, monitor, operate, audit or admin"},
			{`{"action":"admin","name":"a"}`, invalidArgument, "name", ""},
			{`{"action":"lock","groups":["group:a:b"]}`, invalidArgument, "groups", ""},
			{`{"action":"lock","principal":"` + filler(2049) + `"}`, invalidArgument, "principal", "at most 2048 bytes"},
		}, badNamespaces(`{"action":"lock","namespace":"%s"}`)),
	},
	"AuthService/SetPolicy": {
		valid: []string{`{"policy":{}}`},
		bad: []badRequest{
			{`{}`, invalidArgument, "policy", "send an empty policy to remove all roles"},
			{`{"policy":{"audit":[{}]}}`, invalidArgument, "policy.audit[0].namespace", "a namespace, or * for all"},
		},
	},
	"AuthService/CheckPolicy": {
		valid: []string{`{"policy":{}}`},
		bad: []badRequest{
			{`{}`, invalidArgument, "policy", "send an empty policy to remove all roles"},
			{`{"policy":{"audit":[{}]}}`, invalidArgument, "policy.audit[0].namespace", "a namespace, or * for all"},
		},
	},
	"AuthService/CreateToken": {
		valid: []string{`{"name":"billing"}`},
		bad: []badRequest{
			{`{"name":"a:b"}`, invalidArgument, "name", "1 to 128 letters, digits, '.', '_', '-' or '@'"},
			{`{"name":"a","ttl":"0s"}`, invalidArgument, "ttl", "at least 1s"},
			{`{"name":"a","ttl":"400000000s"}`, invalidArgument, "ttl", "at most 3650d"},
		},
	},
	"AuthService/ListTokens": {
		valid: []string{`{}`},
		bad: []badRequest{
			{`{"pageSize":1001}`, invalidArgument, "page_size", "at most 1000"},
			{`{"pageToken":"x"}`, invalidArgument, "page_token", "use next_page_token from the previous page"},
		},
	},
	"AuthService/RevokeToken": {
		valid: []string{`{"id":"0123456789abcdef"}`}, bad: []badRequest{{`{}`, invalidArgument, "id", "16 hexadecimal digits"}},
	},
	"ClusterService/AwaitLeader":   {valid: []string{`{"afterTerm":"3"}`}},
	"ClusterService/ClearRollback": {valid: []string{`{}`}},
	"ClusterService/Diagnose":      {valid: []string{`{}`}},
	"ClusterService/GetStatus":     {valid: []string{`{}`}},
	"ClusterService/AddMember": {
		valid: []string{`{"nodeId":"n2","peerAddress":"10.0.0.2:7481"}`},
		bad: []badRequest{
			{`{}`, invalidArgument, "node_id", ""},
			{`{"nodeId":"n 2","peerAddress":"h:1"}`, invalidArgument, "node_id", "letters, digits, - _ and ."},
			{`{"nodeId":"` + filler(129) + `","peerAddress":"h:1"}`, invalidArgument, "node_id", "at most 128 bytes"},
			{`{"nodeId":"n2"}`, invalidArgument, "peer_address", "host:port"},
			{`{"nodeId":"n2","peerAddress":"h"}`, invalidArgument, "peer_address", "host:port"},
			{`{"nodeId":"n2","peerAddress":":1"}`, invalidArgument, "peer_address", "host:port"},
			{`{"nodeId":"n2","peerAddress":"h:0"}`, invalidArgument, "peer_address", "from 1 to 65535"},
			{`{"nodeId":"n2","peerAddress":"h:65536"}`, invalidArgument, "peer_address", "from 1 to 65535"},
			{`{"nodeId":"n2","peerAddress":"http://h:1"}`, invalidArgument, "peer_address", "host:port"},
		},
	},
	"ClusterService/PromoteMember": {
		valid: []string{`{"nodeId":"n2"}`}, bad: []badRequest{{`{}`, invalidArgument, "node_id", ""}},
	},
	"ClusterService/ReadmitMember": {
		valid: []string{`{"nodeId":"n2"}`}, bad: []badRequest{{`{}`, invalidArgument, "node_id", ""}},
	},
	"ClusterService/RemoveMember": {
		valid: []string{`{"nodeId":"n2"}`}, bad: []badRequest{{`{}`, invalidArgument, "node_id", ""}},
	},
	"ClusterService/PromoteStandby": {
		valid: []string{`{"grace":"0s","exclude":["n2"]}`},
		bad: []badRequest{
			{`{"grace":"-1s"}`, invalidArgument, "grace", "at least 0s"},
			{`{"epoch":4000000001}`, invalidArgument, "epoch", "at most 4000000000"},
			{`{"exclude":["/"]}`, invalidArgument, "exclude[0]", "letters, digits, - _ and ."},
		},
	},
	"ClusterService/EndGracePeriod": {valid: []string{`{}`}},
	"ClusterService/TransferLeadership": {
		valid: []string{`{"nodeId":"n2"}`}, bad: []badRequest{{`{"nodeId":"/"}`, invalidArgument, "node_id", "letters, digits, - _ and ."}},
	},
}
