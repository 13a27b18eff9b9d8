package aws

import (
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
)

// HF-10.9: S3 may return an empty page that others follow, which the emulator never does.
func TestOnlyACompleteEmptyListingAllowsABootstrap(t *testing.T) {
	script, err := os.ReadFile("../../../deploy/aws/node/setup.sh")
	if err != nil {
		t.Fatal(err)
	}
	guard := regexp.MustCompile(`(?ms)^forbid_second_bootstrap\(\) \{.*?^\}$`).FindString(string(script))
	guard = strings.ReplaceAll(guard, ">> /etc/holdfast/holdfast.env", "")
	const stub = `aws() { if [[ $* == *IsTruncated* ]]; then printf '%s\t%s\n' "$KEYS" "$TRUNCATED"; else echo "$KEYS"; fi; }`
	for page, want := range map[string]bool{"KEYS=0 TRUNCATED=False": false, "KEYS=0 TRUNCATED=True": true, "KEYS=1 TRUNCATED=False": true} {
		out, err := exec.CommandContext(t.Context(), "bash", "-ec", stub+"\n"+guard+"\n"+page+" forbid_second_bootstrap").CombinedOutput()
		if got := strings.Contains(string(out), "HOLDFAST_BOOTSTRAP_EXPECT=0"); err != nil || got != want {
			t.Errorf("%s: forbidden is %v, want %v: %v: %s", page, got, want, err, out)
		}
	}
}
