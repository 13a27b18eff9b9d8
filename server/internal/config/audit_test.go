package config

import "testing"

func TestAuditKeyMustBeOutsideTheAuditDirectory(t *testing.T) {
	for settings, valid := range map[Audit]bool{
		{}:                               true,
		{Dir: "/log", KeyFile: "/log.k"}: true,
		{Dir: "/log", KeyFile: "/log/k"}: false,
		{Dir: "/data"}:                   false,
		{KeyFile: "/data/audit/k"}:       false,
	} {
		if err := (&Config{Dir: "/data", Audit: settings}).validateAuditKey(); (err == nil) != valid {
			t.Errorf("%+v: got %v, want valid = %v", settings, err, valid)
		}
	}
}
