package lite

import (
	"debug/buildinfo"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/dev/ports"
	"github.com/holdfast-dev/holdfast/server/test/testbinary"
)

var binary string

func TestMain(m *testing.M) { testbinary.Main(m, &binary, "lite") }

func TestCloudURLsNameTheRemedy(t *testing.T) {
	// This comes first, so that the commands below cannot contact a cloud.
	info, err := buildinfo.ReadFile(binary)
	if err != nil {
		t.Fatal(err)
	}
	if sdk := regexp.MustCompile(`gocloud.dev|github.com/aws|github.com/Azure|cloud.google.com`).FindString(info.String()); sdk != "" {
		t.Fatalf("the binary links %s", sdk)
	}
	port, release, err := ports.Reserve(0, 1, 2)
	if err != nil {
		t.Fatal(err)
	}
	defer release()
	node := " --bootstrap --dir data --client-port " + strconv.Itoa(port)
	for _, command := range []string{
		"backup list s3://bucket/path",
		"backup verify gs://bucket/path",
		"config check --backup-url azblob://container" + node,
		"server --backup-url s3://bucket/path" + node,
		"server --encryption-key awskms://arn:aws:kms:us-east-1:111122223333:key/1234" + node,
	} {
		cmd := exec.CommandContext(t.Context(), binary, strings.Fields(command)...)
		cmd.Dir = t.TempDir()
		output, err := cmd.CombinedOutput()
		if want := regexp.MustCompile("has no cloud drivers.*`make build`"); err == nil || !want.Match(output) {
			t.Errorf("holdfast %s: got error %v, want a failure that matches %q:\n%s", command, err, want, output)
		}
	}
}
