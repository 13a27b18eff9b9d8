package cluster

import (
	"context"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
)

const (
	pageSize         = 1000
	renewConcurrency = 1000 // high because the server may delay a renewal by 50 ms to batch it
)

// Sessions returns the IDs of all sessions that hold at least one grant.
func (c *Cluster) Sessions(ctx context.Context) ([]uint64, error) {
	leader, err := c.Leader(ctx)
	if err != nil {
		return nil, err
	}
	service := holdfastv1connect.NewSessionServiceClient(c.http, leader.URL)
	var all []uint64
	for token := ""; ; {
		page, err := service.ListSessions(ctx, &v1.ListSessionsRequest{PageSize: pageSize, PageToken: token})
		if err != nil {
			return nil, err
		}
		for _, s := range page.GetSessions() {
			if s.GetGrants() > 0 {
				all = append(all, s.GetSessionId())
			}
		}
		if token = page.GetNextPageToken(); token == "" {
			return all, nil
		}
	}
}

// RenewAll renews the sessions concurrently, so that their deadlines nearly coincide. It returns
// the elapsed time, which bounds the spread of the deadlines.
func (c *Cluster) RenewAll(ctx context.Context, sessions []uint64) (time.Duration, error) {
	leader, err := c.Leader(ctx)
	if err != nil {
		return 0, err
	}
	protocols := new(http.Protocols)
	protocols.SetUnencryptedHTTP2(true)
	transport := &http.Transport{Protocols: protocols}
	defer transport.CloseIdleConnections()
	service := holdfastv1connect.NewSessionServiceClient(&http.Client{Transport: transport}, leader.URL)
	start := time.Now()
	var next atomic.Int64
	var wg sync.WaitGroup
	errs := make(chan error, renewConcurrency)
	for range renewConcurrency {
		wg.Go(func() {
			for i := next.Add(1) - 1; i < int64(len(sessions)); i = next.Add(1) - 1 {
				_, err := service.RenewSession(ctx, &v1.RenewSessionRequest{SessionId: sessions[i]})
				if err != nil {
					errs <- err
					return
				}
			}
		})
	}
	wg.Wait()
	close(errs)
	return time.Since(start), <-errs
}
