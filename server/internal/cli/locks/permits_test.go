package locks

import (
	"fmt"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

// HF-13.1
func TestNamesAndItemsThatLookLikeOthersAreRefused(t *testing.T) {
	for text, cause := range map[string]string{
		"a b": "", "\U0001f469\u200d\U0001f4bb": "", "\u0645\u06cc\u200c\u0631\u0648\u0645": "",

		"a\r": "carriage return", "\ufeffa": "byte order mark", "a\u00a0": "white space",
	} {
		f := &permitFlags{items: []string{text, "a"}}
		for kind, err := range map[string]error{"name": f.checkNames([]string{"jobs/" + text + "/1"}), "item": f.checkPermits(&cobra.Command{})} {
			if (err == nil) != (cause == "") || !strings.Contains(fmt.Sprint(err), cause) {
				t.Errorf("%s %q: got %v, want %q", kind, text, err, cause)
			}
		}
	}
}
