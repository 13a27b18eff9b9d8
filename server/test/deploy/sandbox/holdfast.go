package sandbox

import (
	"encoding/json"
	"regexp"
	"testing"
)

// Grant is the result of `holdfast acquire`.
type Grant struct {
	Ref   string
	Token uint64 `json:",string"`
}

// Acquire takes a lock for an hour. The shell's prefix must end with the holdfast executable.
func Acquire(t *testing.T, holdfast Shell, name string) Grant {
	t.Helper()
	var res struct {
		Ref   string
		Grant Grant
	}
	out := holdfast.Run(t, "acquire", name, "--ttl=1h", "--timeout=2m", "--output=json")
	if err := json.Unmarshal([]byte(out), &res); err != nil || res.Grant.Token == 0 {
		t.Fatalf("acquire printed %s, want a grant; error: %v", out, err)
	}
	return Grant{Ref: res.Ref, Token: res.Grant.Token}
}

// EndGrace lets a new cluster grant locks.
func EndGrace(t *testing.T, holdfast Shell) {
	t.Helper()
	holdfast.Run(t, "cluster", "end-grace", "--timeout=2m")
}

// ExpectHeld requires that another client cannot acquire a lock.
func ExpectHeld(t *testing.T, holdfast Shell, name string) {
	t.Helper()
	holdfast.Refuse(t, "exit status 75", "acquire", name, "--timeout=2m")
}

// UseBinary starts a node from a Linux executable, takes and releases a lock, and loads the console.
// The node listens on 127.0.0.1:7480 in the returned network until the test ends.
func UseBinary(t *testing.T, path, arch string) Network {
	t.Helper()
	network := NewNetwork(t)
	holdfast := network.Emulate(arch).With(path)
	holdfast.Expect(t, "holdfast "+Version(t)+" (", "version")
	holdfast.Start(t, "server", "--bootstrap", "--dir", t.TempDir())
	network.Curl().Await(t, "", "http://127.0.0.1:7482/readyz")

	EndGrace(t, holdfast)
	grant := Acquire(t, holdfast, "smoke")
	ExpectHeld(t, holdfast, "smoke")
	holdfast.Run(t, "release", grant.Ref, "--timeout=2m")

	page := network.Curl().Run(t, "http://127.0.0.1:7480/ui/")
	script := regexp.MustCompile(`\./assets/[^"]+\.js`).FindString(page)
	if script == "" {
		t.Fatalf("/ui/ does not load the console: %s", page)
	}
	network.Curl().Expect(t, "javascript", "--output", "/dev/null", "--write-out", "%{content_type}", "http://127.0.0.1:7480/ui/"+script)
	return network
}
