package arch

import (
	"os/exec"
	"slices"
	"strings"
	"testing"
)

// heavyModules would make the first build much slower. They tend to arrive indirectly: for
// example, the official OTLP exporter for HTTP imports gRPC.
var heavyModules = []string{
	"github.com/aws/aws-sdk-go-v2/service/s3",
	"gocloud.dev",
	"google.golang.org/grpc",
}

func TestBinaryDoesNotLinkHeavyModules(t *testing.T) {
	list := exec.CommandContext(t.Context(), "go", "list", "-deps", "-f", "{{with .Module}}{{.Path}}{{end}}", module+"/cmd/holdfast")
	list.Stderr = t.Output()
	out, err := list.Output()
	linked := strings.Fields(string(out))
	if err != nil || !slices.Contains(linked, module) {
		t.Fatalf("go list: got %q, %v", out, err)
	}
	for _, heavy := range heavyModules {
		if slices.Contains(linked, heavy) {
			t.Errorf("holdfast links %s; `go mod why -m %[1]s` in server/ shows the imports", heavy)
		}
	}
}
