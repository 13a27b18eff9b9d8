package history

import (
	"context"
	"slices"
	"strings"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

const (
	maxCachedClients = 4096
	// maxClientPages limits the search of one name for a client.
	maxClientPages = 8
)

// Client describes a session.
type Client struct{ Principal, Metadata string }

type clientKey struct {
	session lockcmd.SessionID
	at      lockcmd.Millis
}

// Sighting says that a session held or waited for one of the names, or one below them, at a cluster time.
type Sighting struct {
	Namespace string
	Names     []string
	Session   lockcmd.SessionID
	At        lockcmd.Millis
}

// FindClient describes a session that had ended by a log index, or returns zero if no record has it. The result
// cannot change, so it is cached, and returned even if ctx has ended.
func (l *Log) FindClient(ctx context.Context, s Sighting, index uint64) Client {
	id := clientKey{s.Session, s.At}
	client, ok := l.clients.Get(id)
	if ok || ctx.Err() != nil {
		return client
	}
	client, err := l.searchClient(ctx, s, index)
	if err == nil {
		l.clients.Add(id, client)
	}
	return client
}

func (l *Log) searchClient(ctx context.Context, s Sighting, index uint64) (Client, error) {
	v := l.logView()
	i := slices.IndexFunc(v.blocks, func(b *block) bool { return b.To.Cluster >= s.At })
	if i < 0 {
		return Client{}, nil
	}
	since := toTime(min(v.blocks[i].MinWall, v.blocks[i].To.Wall))
	for _, name := range s.Names {
		q := &Query{Namespace: s.Namespace, Name: name, Subtree: true, Since: &since, Limit: 1000, After: Cursor{key: key{since: s.At + 1}}}
		for page := 0; page < maxClientPages && q.After != (Cursor{}); page++ {
			p, err := l.Search(ctx, q, Live{Index: index})
			if err != nil {
				return Client{}, err
			}
			for _, in := range p.Intervals {
				if in.Session == s.Session {
					return Client{strings.Clone(in.Principal), strings.Clone(in.SessionMetadata)}, nil
				}
			}
			q.After = p.Next
		}
	}
	return Client{}, nil
}
