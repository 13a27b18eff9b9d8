package security

import (
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/cmdutil"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/exit"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/output"
	"github.com/holdfast-dev/holdfast/server/internal/config/policyfile"
	"github.com/holdfast-dev/holdfast/server/internal/policy/slips"
)

// policyFile holds the flags that select a policy file.
type policyFile struct {
	path       string
	allowEmpty bool
}

func (f *policyFile) addFlags(cmd *cobra.Command) {
	cmd.Flags().StringVarP(&f.path, "file", "f", "", "policy `file` in YAML or JSON, or - for stdin (required)")
	cmd.Flags().BoolVar(&f.allowEmpty, "allow-empty", false, "accept an empty policy, which removes all roles, quotas and rules")
	_ = cmd.MarkFlagRequired("file") // fails only for an unknown flag
}

// read parses and validates the file. Its slips are left to the caller, who may know the current policy.
func (f *policyFile) read(stdin io.Reader) (*holdfastv1.Policy, error) {
	name, input := "stdin", stdin
	if f.path != "-" {
		file, err := os.Open(f.path)
		if err != nil {
			return nil, exit.Usagef("", "--file: %v", err)
		}
		defer file.Close()
		name, input = f.path, file
	}
	p, err := policyfile.Parse(input)
	if err != nil {
		return nil, exit.Usagef(exit.From(err).Hint, "%s: %v", name, err)
	}
	if proto.Size(p) == 0 && !f.allowEmpty {
		return nil, exit.Usagef("to remove all roles, quotas and rules, pass --allow-empty", "%s: the policy is empty", name)
	}
	return p, nil
}

// refuseSlips returns an error if there are any slips. It prints all but the last, which is the error.
func refuseSlips(env *cmdutil.Env, found []slips.Slip) error {
	if len(found) == 0 {
		return nil
	}
	last := len(found) - 1
	if env.Format == output.Text {
		for _, slip := range found[:last] {
			fmt.Fprintln(env.Stderr, "error:", slip)
		}
	}
	return exit.Usagef("", "%v", found[last])
}
