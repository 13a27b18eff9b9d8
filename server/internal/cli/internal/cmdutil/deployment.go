package cmdutil

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/exit"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/output"
	"github.com/holdfast-dev/holdfast/server/internal/parallel"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
)

// Each cluster of a sharded deployment has its own policy and list of API tokens. A command that reads or changes
// access therefore acts on all of them, or fails with a list of what remains (HF-30.15).

// Cluster is one cluster of a Deployment.
type Cluster struct {
	Name string // empty if the command covers only the cluster at --endpoints
	Env  *Env   // for calls to this cluster
}

// Deployment holds the clusters that a command covers, and collects what the command could not do in them.
type Deployment struct {
	// Clusters starts with the one at --endpoints.
	Clusters []Cluster
	// Directory is nil unless the command covers a sharded deployment and the caller may read its directory.
	Directory *holdfastv1.GetDirectoryResponse
	// Hidden is set if there are other clusters, but the caller may not list them.
	Hidden bool

	remaining []string
}

// AddLocalFlag adds --local to a command that calls Deployment.
func (env *Env) AddLocalFlag(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&env.Local, "local", false, "in a sharded deployment, cover only the cluster at --endpoints")
}

// Deployment finds the clusters. It must precede any call that may be redirected.
func (env *Env) Deployment(ctx context.Context) (*Deployment, error) {
	d := &Deployment{Clusters: []Cluster{{Env: env}}}
	if env.Local {
		return d, nil
	}
	// Any caller may ask these two questions, so neither leaves a denial in the audit log.
	namespaces, err := Invoke(ctx, env, true, (*Node).ListNamespaces, &holdfastv1.ListNamespacesRequest{PageSize: 1, Stale: true})
	if !namespaces.GetSharded() {
		return d, err
	}
	access, err := Invoke(ctx, env, true, (*Node).CheckAccess, &holdfastv1.CheckAccessRequest{Action: policy.Monitor.String()})
	if !access.GetAllowed() {
		d.Hidden = true
		d.Remain("the other clusters: finding them requires the monitor action")
		return d, err
	}
	if d.Directory, err = env.FetchDirectory(ctx); err != nil {
		return nil, err
	}
	d.Clusters[0].Name = d.Directory.GetCluster()
	if d.Directory.GetDirectory() != d.Clusters[0].Name {
		d.readOriginal(ctx)
	}
	for _, listed := range d.Directory.GetClusters() {
		if listed.GetName() == d.Clusters[0].Name || listed.GetForgotten() {
			continue
		}
		if c, err := env.connect(listed); err != nil {
			d.Fail(c, err)
		} else {
			d.Clusters = append(d.Clusters, c)
		}
	}
	return d, ctx.Err()
}

// readOriginal replaces a member's copy of the directory, which may be stale.
func (d *Deployment) readOriginal(ctx context.Context) {
	err := errors.New("the directory cluster has not contacted this one yet")
	for _, listed := range d.Directory.GetClusters() {
		if listed.GetName() != d.Directory.GetDirectory() {
			continue
		}
		var c Cluster
		var original *holdfastv1.GetDirectoryResponse
		if c, err = d.Clusters[0].Env.connect(listed); err == nil {
			original, err = c.Env.FetchDirectory(ctx)
		}
		if err == nil {
			d.Directory = original
			return
		}
	}
	d.Remain("any cluster or move that this member's copy of the directory lacks: %s", exit.From(err).Message)
}

func (env *Env) connect(listed *holdfastv1.DirectoryCluster) (Cluster, error) {
	c := Cluster{Name: listed.GetName(), Env: &Env{Endpoints: listed.GetEndpoints(), Timeout: env.Timeout, Stderr: io.Discard}}
	seed, err := env.client()
	if err == nil {
		c.Env.rpc, err = seed.At(listed.GetClusterId(), listed.GetEndpoints())
	}
	return c, err
}

// HomeOf returns the name of the cluster that serves a namespace.
func HomeOf(directory *holdfastv1.GetDirectoryResponse, namespace string) string {
	for _, e := range directory.GetNamespaces() {
		if e.GetNamespace() == namespace {
			return e.GetCluster()
		}
	}
	return directory.GetDirectory()
}

// DirectoryCluster returns the cluster that has the directory, which is the only one unless the deployment is sharded.
func (d *Deployment) DirectoryCluster() (c Cluster, ok bool) {
	i := slices.IndexFunc(d.Clusters, func(c Cluster) bool { return c.Name == d.Directory.GetDirectory() })
	if i < 0 {
		return c, false
	}
	return d.Clusters[i], true
}

// Remain records something that the command has not covered.
func (d *Deployment) Remain(format string, args ...any) {
	d.remaining = append(d.remaining, output.Printable(fmt.Sprintf(format, args...)))
}

// Fail records that a cluster has not done its part.
func (d *Deployment) Fail(c Cluster, err error) { d.Remain("%s: %s", c, exit.From(err).Message) }

// Err returns nil if nothing remains, and otherwise an error that lists it below summary.
func (d *Deployment) Err(summary, hint string) error {
	if len(d.remaining) == 0 {
		return nil
	}
	return &exit.Error{Code: exit.Failed, Multiline: true, Message: summary + ":\n  " + strings.Join(d.remaining, "\n  "), Hint: hint}
}

// ReadErr is Err for a command that changes nothing.
func (d *Deployment) ReadErr() error {
	return d.Err("the result is incomplete, because it omits", "to read only the cluster at --endpoints, add --local")
}

// String returns the name and the endpoints.
func (c Cluster) String() string {
	return fmt.Sprintf("cluster %s (%s)", c.Name, strings.Join(c.Env.Endpoints, ","))
}

// Answer is the result of a call to one cluster.
type Answer[T any] struct {
	Cluster
	Value T
	Err   error
}

// AskEach calls all clusters at once, so that any number of outages costs one timeout.
func AskEach[T any](clusters []Cluster, ask func(Cluster) (T, error)) []Answer[T] {
	return parallel.Map(clusters, func(c Cluster) Answer[T] {
		value, err := ask(c)
		return Answer[T]{c, value, err}
	})
}

// ReadEach returns the answers of the clusters that have given one, and records the others in d. It fails if the
// user interrupts it, or if the cluster at --endpoints gives none.
func ReadEach[T any](d *Deployment, ask func(Cluster) (T, error)) (answers []Answer[T], err error) {
	for i, a := range AskEach(d.Clusters, ask) {
		switch {
		case a.Err == nil:
			answers = append(answers, a)
		case i == 0 || errors.Is(a.Err, context.Canceled):
			return nil, a.Err
		default:
			d.Fail(a.Cluster, a.Err)
		}
	}
	return answers, nil
}
