package scenario

import (
	"context"
	"fmt"
	"strings"

	"github.com/holdfast-dev/holdfast/conformance/bench/internal/load"
	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
)

// Depth gives each caller its own lock, whose name has depth segments.
func Depth(clients []*holdfast.Client, callers, depth int) Scenario {
	var s Scenario
	for i := range len(clients) * callers {
		var tokens tokenChecker
		client := i % len(clients)
		name := nameAtDepth(client, i, depth)
		s.Callers = append(s.Callers, func(ctx context.Context, _ string) (load.Release, error) {
			h, err := tokens.acquire(ctx, clients[client], name)
			return func(ctx context.Context) error { return release(ctx, h) }, err
		})
	}
	return s
}

// nameAtDepth returns a caller's lock name. At depth 3 and above, each client's names have their own parent.
func nameAtDepth(client, caller, depth int) string {
	switch depth {
	case 1:
		return fmt.Sprintf("%s-%d", root, caller)
	case 2:
		return fmt.Sprintf("%s/%d", root, caller)
	}
	return fmt.Sprintf("%s/client-%d%s/%d", root, client, strings.Repeat("/in", depth-3), caller)
}
