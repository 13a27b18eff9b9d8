package config

import "testing"

// HF-21.2: a setting cannot weaken the content security policy.
func TestValidateConsole(t *testing.T) {
	providers := []OIDCProvider{{Name: "corp", Issuer: "https://login.example.org/realms/a"}, {Name: "legacy", Issuer: "kubernetes"}}
	for _, test := range []struct {
		provider, origin string
		valid            bool
	}{
		{"corp", "https://token.example.org:8443", true},
		{"corp", "http://127.0.0.1:9000", true},
		{"corp", "http://example.org", false},
		{"corp", "https://*.example.org", false},
		{"corp", "https://example.org; script-src *", false},
		{"legacy", "https://example.org", false},
		{"", "https://example.org", false},
	} {
		c := Config{Auth: Auth{OIDC: providers}, Console: Console{OIDC: ConsoleOIDC{Provider: test.provider, Origins: []string{test.origin}}}}
		if err := c.validateConsole(); (err == nil) != test.valid {
			t.Errorf("%+v: got %v", test, err)
		}
	}
}
