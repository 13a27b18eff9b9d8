package authn

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
)

// payload expands the placeholders in the members of a JSON object, whose order it preserves.
func payload(members string) string {
	now := time.Now().Unix()
	iss, future := fmt.Sprintf(`"iss":%q`, testIssuer), fmt.Sprint(now+3600)
	return "{" + strings.NewReplacer(
		"$valid", iss+`,"aud":"holdfast","sub":"billing","exp":`+future, "$ids", iss+`,"aud":"holdfast","sub":"billing"`,
		"$issuer", testIssuer, "$future", future, "$past", fmt.Sprint(now-3600),
	).Replace(members) + "}"
}

// HF-14.6
func TestClaimNamesAreCaseSensitive(t *testing.T) {
	key := newSigningKey("a")
	a := start(t, Config{Providers: []ProviderConfig{fileProvider(t, key)}})
	for _, members := range []string{
		`$ids,"exp":$past,"EXP":$future`,
		`$ids,"Exp":$future`,
		`$valid,"nbf":$future,"NBF":$past`,
		`"ISS":"$issuer","aud":"holdfast","sub":"billing","exp":$future`,
		`"iss":"$issuer","aud":"web","AUD":"holdfast","sub":"billing","exp":$future`,
		`"iss":"$issuer","aud":"holdfast","SUB":"billing","exp":$future`,
		`$ids,"exp":$past,"exp":$future`,
		`$valid,"sub":"web"`,
		`$valid,"realm":{"role":"user","role":"admin"}`,
		`$ids,"exp":"$future"`,
		`$valid,"nbf":1e30`,
		`$valid,"nbf":"soon"`,
	} {
		t.Run(members, func(t *testing.T) { rejects(t, a, bearer(key.signPayload(nil, payload(members))), ErrInvalid) })
	}
	for _, members := range []string{
		`"EXP":$past`, `"EXP":9999999999`, `"NBF":$future`, `"ISS":"other"`, `"iſſ":"other"`, `"AUD":"web"`, `"SUB":"web"`, `"GROUPS":["sre"]`,
	} {
		t.Run(members, func(t *testing.T) {
			id := accepts(t, a, bearer(key.signPayload(nil, payload("$valid,"+members))), testPrincipal)
			if len(id.Groups) > 0 || id.Expiry.After(time.Now().Add(time.Hour)) {
				t.Errorf("got groups %q and expiry %v, want no groups and at most an hour", id.Groups, id.Expiry)
			}
		})
	}
}

// HF-14.6
func TestOtherKindsOfJWTAreNotCredentials(t *testing.T) {
	type header = map[jose.HeaderKey]any
	key := newSigningKey("a")
	a := start(t, Config{Providers: []ProviderConfig{fileProvider(t, key)}})
	valid := payload("$valid")
	for name, token := range map[string]string{
		"untyped logout token": key.signPayload(nil, payload(`$valid,"events":{"http://schemas.openid.net/event/backchannel-logout":{}}`)),
		"untyped event":        key.signPayload(header{"typ": "JWT"}, payload(`$valid,"events":{"urn:example:disabled":{}}`)),
		"logout token":         key.signPayload(header{"typ": "logout+jwt"}, valid),
		"media type":           key.signPayload(header{"typ": "application/Logout+JWT"}, valid),
		"second type":          key.signPayload(header{"typ": "logout+jwt", "TYP": "JWT"}, valid),
		"security event":       key.signPayload(header{"typ": "secevent+jwt"}, valid),
		"introspection":        key.signPayload(header{"typ": "token-introspection+jwt"}, valid),
		"malformed type":       key.signPayload(header{"typ": []string{"logout+jwt"}}, valid),
		"critical extension":   key.signPayload(header{"crit": []string{"x"}, "x": 1}, valid),
	} {
		t.Run(name, func(t *testing.T) { rejects(t, a, bearer(token), ErrInvalid) })
	}
	for _, h := range []header{{"typ": "JWT"}, {"typ": "at+jwt"}, {"typ": "application/at+JWT"}, {"typ": "JOSE"}, {"ALG": "none", "KID": "b"}} {
		accepts(t, a, bearer(key.signPayload(h, valid)), testPrincipal)
	}
}

// HF-14.6
func TestOmittedGroupsAreNoticed(t *testing.T) {
	key := newSigningKey("a")
	a := start(t, Config{Providers: []ProviderConfig{fileProvider(t, key)}})
	for members, want := range map[string]bool{
		`"_claim_names":{"groups":"src1"}`:  true,
		`"hasgroups":true`:                  true,
		`"hasgroups":false`:                 false,
		`"_claim_names":{"address":"src1"}`: false,
		`"hasgroups":true,"groups":["sre"]`: false,
	} {
		if id := accepts(t, a, bearer(key.signPayload(nil, payload("$valid,"+members))), testPrincipal); id.GroupsOmitted != want {
			t.Errorf("%s: GroupsOmitted is %v, want %v", members, id.GroupsOmitted, want)
		}
	}
}
