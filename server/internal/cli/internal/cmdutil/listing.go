package cmdutil

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"

	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/exit"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/output"
)

// Namespaces are those that --all-namespaces covers.
type Namespaces struct {
	Names []string          // sorted
	Homes map[string]string // the cluster of each namespace that is not served at --endpoints
	// Incomplete explains why the namespaces of other clusters may be missing. It is nil if they are not.
	Incomplete error
}

// AllNamespaces returns the namespaces that are in use, including those in the other clusters of a sharded
// deployment. It must precede any call that may be redirected.
func (env *Env) AllNamespaces(ctx context.Context, stale bool) (all Namespaces, err error) {
	local, err := env.FetchNamespaces(ctx, stale)
	for _, info := range local.GetNamespaces() {
		all.Names = append(all.Names, info.GetName())
	}
	if !local.GetSharded() {
		return all, err
	}
	directory, err := env.FetchDirectory(ctx)
	switch {
	case IsDenied(err):
		all.Incomplete = exit.Errorf(exit.Denied, "use --namespace instead", "--all-namespaces requires the monitor action, to find other clusters")
	case err != nil:
		return all, err
	case directory.GetCluster() != directory.GetDirectory():
		all.Incomplete = exit.Usagef("use the endpoints of cluster "+directory.GetDirectory(), "--all-namespaces needs the directory cluster")
	}
	all.Homes = map[string]string{}
	for _, name := range all.Names {
		all.Homes[name] = directory.GetDirectory()
	}
	for _, e := range directory.GetNamespaces() {
		all.Homes[e.GetNamespace()] = e.GetCluster()
	}
	all.Names = slices.Sorted(maps.Keys(all.Homes))
	maps.DeleteFunc(all.Homes, func(_, home string) bool { return home == directory.GetCluster() })
	return all, nil
}

// EachNamespace calls list for each of AllNamespaces, and ignores those that the caller may not read. After a
// failure it skips the rest of that cluster, so that one outage costs one timeout and does not hide the
// other clusters. It then returns an error that names what is missing.
func (env *Env) EachNamespace(ctx context.Context, stale bool, list func(namespace string, remote bool) error) error {
	all, err := env.AllNamespaces(ctx, stale)
	if err != nil {
		return err
	}
	if all.Incomplete != nil {
		e := exit.From(all.Incomplete)
		fmt.Fprintf(env.Stderr, "warning: namespaces may be missing: %s; %s\n", e.Message, output.Printable(e.Hint))
	}
	var failure error
	var missing []string
	failed := map[string]bool{}
	for _, namespace := range all.Names {
		home := all.Homes[namespace]
		if !failed[home] {
			err := list(namespace, home != "")
			if errors.Is(err, context.Canceled) {
				return err
			}
			if err != nil && !IsDenied(err) {
				failure, failed[home] = err, true
			}
		}
		if failed[home] {
			missing = append(missing, namespace)
		}
	}
	if failure == nil {
		return nil
	}
	e := *exit.From(failure)
	e.Message = fmt.Sprintf("could not list %s (%s): %s", output.Pluralize(len(missing), "namespace"),
		strings.Join(missing[:min(len(missing), maxMissingNames)], ", "), e.Message)
	return &e
}

// maxMissingNames bounds the names in the error of EachNamespace.
const maxMissingNames = 10

// Listing prints the result of a command that lists the contents of one namespace, or of all.
type Listing struct {
	Env     *Env
	Nothing string   // printed to stderr if the result is empty, such as "no locks"
	Header  []string // of the rows
	Field   string   // the JSON name of the list that is passed to JSON, if any
	Stale   bool

	all       bool
	namespace string // the one that is being listed
	table     *output.Table
	json      *output.JSONList
	found     bool
}

// AddFlags adds --all-namespaces and --stale.
func (l *Listing) AddFlags(cmd *cobra.Command) {
	AddAllNamespacesFlag(cmd, &l.all)
	AddStaleFlag(cmd, &l.Stale)
}

// Run calls list for each selected namespace. list passes its result to Row, Text and Note, and returns it
// for --output json. With --all-namespaces, each namespace is a line of JSON with a "namespace" field.
func (l *Listing) Run(ctx context.Context, list func(namespace string) (proto.Message, error)) (err error) {
	listed := false
	listOne := func(namespace string, _ bool) error {
		l.namespace, l.json = namespace, output.NewJSONList(l.Env.Stdout, l.Field)
		if l.all {
			l.json.SetNamespace(namespace)
		}
		res, err := list(namespace)
		listed = listed || err == nil
		if err != nil || l.Env.Format != output.JSON {
			l.json.Abort()
			return err
		}
		return l.json.Close(res)
	}
	scope := "in any namespace that you may read"
	if l.all {
		err = l.Env.EachNamespace(ctx, l.Stale, listOne)
	} else {
		scope, err = l.Env.InNamespace(), listOne(l.Env.Namespace, false)
	}
	if err == nil && !listed { // an empty result would pass for an idle cluster
		return exit.Errorf(exit.Denied, exit.DeniedHint, "you are not allowed to read this in any namespace")
	}
	if l.table != nil {
		return cmp.Or(err, l.table.Flush())
	}
	if err == nil && !l.found && l.Env.Format == output.Text {
		fmt.Fprintln(l.Env.Stderr, l.Nothing, scope)
	}
	return err
}

// JSON returns the output for the entries of a long list, which the result of the namespace then leaves out.
func (l *Listing) JSON() *output.JSONList { return l.json }

// Row adds a row to the table, which follows all text.
func (l *Listing) Row(cells ...string) {
	if l.Env.Format != output.Text {
		return
	}
	header := l.Header
	if l.all {
		header, cells = append([]string{"NAMESPACE"}, header...), append([]string{l.namespace}, cells...)
	}
	if l.table == nil {
		l.table = output.NewTable(l.Env.Stdout, header...)
	}
	l.table.Row(cells...)
}

// Text prints an entry that is not a row. It must end with a newline.
func (l *Listing) Text(entry string) {
	l.found = true
	l.print(l.Env.Stdout, entry)
}

// Note prints a remark about the namespace to stderr.
func (l *Listing) Note(remark string) { l.print(l.Env.Stderr, remark+"\n") }

func (l *Listing) print(w io.Writer, text string) {
	if l.all {
		text = output.Printable(l.namespace) + ": " + text
	}
	if l.Env.Format == output.Text {
		fmt.Fprint(w, text)
	}
}
