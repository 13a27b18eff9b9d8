package cli

import (
	"context"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/dev/devcluster"
)

const controlsSecret = "0123456789abcdef"

// The only node with the test controls is that of the hidden command, and only with the variable.
func TestOnlyDevEnablesControls(t *testing.T) {
	t.Parallel()
	binary, err := exec.LookPath("holdfast")
	if err != nil {
		t.Fatal(err)
	}
	for command, want := range map[string]int{"server": http.StatusNotFound, "dev controlled-node": http.StatusOK} {
		cluster, err := devcluster.New(devcluster.Config{
			Binary: binary, Dir: t.TempDir(), Nodes: 1, Command: strings.Fields(command),
			Env: append(os.Environ(), "HOLDFAST_DEV_CONTROLS="+controlsSecret),
		})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(devcluster.Group{cluster}.Kill)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		t.Cleanup(cancel)
		if err := cluster.Start(ctx); err != nil {
			t.Fatal(err)
		}
		req, err := http.NewRequestWithContext(ctx, http.MethodPost, cluster.Nodes[0].ClientURL+"/dev/advance?ms=1000", nil)
		if err != nil {
			t.Fatal(err)
		}
		req.Header.Set("Authorization", "Bearer "+controlsSecret)
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		resp.Body.Close()
		if resp.StatusCode != want {
			t.Errorf("%s: got status %d, want %d", command, resp.StatusCode, want)
		}
	}
}
