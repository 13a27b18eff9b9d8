package config

import (
	"cmp"
	"fmt"
	"os"
	"strings"
	"testing"
)

// HF-31.1
func TestShardingSettings(t *testing.T) {
	secure := []string{"https://east:7480"}
	for want, settings := range map[string]Sharding{
		"<nil>":                       {Name: "east", Clusters: []string{"east=http://[::1]:7480/", "west=https://west"}},
		"--sharding-name is required": {Directory: secure},
		"at most 40 letters":          {Name: "a b", Directory: secure},
		"only to a member cluster":    {Name: "east", Clusters: []string{"east=https://east"}, StartOffline: true},
		"exactly one of":              {Name: "west"},
		"must include this cluster":   {Name: "east", Clusters: []string{"west=https://west"}},
		"listed for both":             {Name: "east", Clusters: []string{"east=https://a", "west=https://a/"}},
		"the name must be":            {Name: "east", Clusters: secure},
		"an http or https URL":        {Name: "west", Directory: []string{"east:7480"}},
		"only a host and a port":      {Name: "west", Directory: []string{"https://east/path"}},
		"must use https":              {Name: "west", Directory: []string{"http://east"}, TokenFile: "token"},
		"must be set together":        {Name: "west", Directory: secure, CertFile: "tls.crt"},
		"the file is empty":           {Name: "west", Directory: secure, TokenFile: os.DevNull},
		"no PEM certificate":          {Name: "west", Directory: secure, CAFile: os.DevNull},
	} {
		err := cmp.Or((&Config{Sharding: settings}).validateSharding(), settings.CheckFiles())
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%+v: got %v, want %q", settings, err, want)
		}
	}
}

func TestSecuredShardWarnsWithoutCredential(t *testing.T) {
	c := &Config{Auth: Auth{Enabled: new(true), AdminTokenFile: "admin.token"}, Sharding: Sharding{Name: "west"}}
	if got := c.Warnings(false); len(got) != 1 || !strings.Contains(got[0], "--sharding-token-file") {
		t.Errorf("without a credential: got warnings %q, want one about it", got)
	}
	c.Sharding.TokenFile = "admin.token"
	if got := c.Warnings(false); len(got) != 0 {
		t.Errorf("with a token: got warnings %q, want none", got)
	}
}
