package worker

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"sync/atomic"

	"github.com/holdfast-dev/holdfast/conformance/bench/internal/catalog"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/load"
)

// httpClient follows docs/guides/http-api.md. Its session outlasts a run, so it needs no renewals.
type httpClient struct {
	http    *http.Client
	url     string
	session string
	owners  atomic.Int64
}

type object = map[string]any

// listing is a response of ListLocks, or the output of `holdfast ls`.
type listing struct {
	Locks         []struct{ Name string }
	NextPageToken string
}

func (l listing) below(prefix string) (n int) {
	for _, lock := range l.Locks {
		if lock.Name != prefix {
			n++
		}
	}
	return n
}

func newHTTPClient(ctx context.Context, endpoints []string) (client, error) {
	c := &httpClient{url: endpoints[0], http: &http.Client{Transport: &http.Transport{DisableCompression: true, MaxIdleConnsPerHost: 256}}}
	var opened struct{ SessionID string }
	err := c.call(ctx, "SessionService/OpenSession", object{"ttl": "3600s"}, &opened)
	c.session = opened.SessionID
	return c, err
}

func (c *httpClient) post(ctx context.Context, method, contentType string, body []byte) (io.ReadCloser, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, c.url+"/holdfast.v1."+method, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	request.Header.Set("Content-Type", contentType)
	response, err := c.http.Do(request)
	if err != nil {
		return nil, err
	}
	if response.StatusCode != http.StatusOK {
		defer response.Body.Close()
		text, _ := io.ReadAll(response.Body)
		return nil, fmt.Errorf("%s: %s: %s", method, response.Status, text)
	}
	return response.Body, nil
}

func (c *httpClient) call(ctx context.Context, method string, request object, response any) error {
	text, err := json.Marshal(request)
	if err != nil {
		return err
	}
	body, err := c.post(ctx, method, "application/json", text)
	if err != nil {
		return err
	}
	defer body.Close()
	if text, err = io.ReadAll(body); err != nil {
		return err
	}
	return json.Unmarshal(text, response)
}

func (c *httpClient) acquire(ctx context.Context, r request, name string) (context.Context, load.Release, error) {
	request := object{"sessionId": c.session, "owner": strconv.FormatInt(c.owners.Add(1), 10), "name": name, "wait": "60s"}
	switch r.operation {
	case catalog.Reentry:
		request["owner"] = name
	case catalog.Shared:
		request["mode"] = "MODE_SHARED"
	case catalog.Semaphore:
		request["permits"] = permits
	case catalog.Multi:
		claims := make([]object, r.size)
		for i := range claims {
			claims[i] = object{"name": r.child(i)}
		}
		request["name"], request["claims"] = "", claims
	}
	var result struct {
		Outcome string
		Grant   struct{ ID string }
	}
	err := c.call(ctx, "LockService/Acquire", request, &result)
	if err == nil && result.Outcome != "OUTCOME_GRANTED" {
		err = fmt.Errorf("%s: %s", name, result.Outcome)
	}
	return ctx, func(ctx context.Context) error {
		return c.call(ctx, "LockService/Release", object{"sessionId": c.session, "grantId": result.Grant.ID}, &struct{}{})
	}, err
}

func (c *httpClient) watch(ctx context.Context, name string) (func() error, error) {
	request := fmt.Appendf(nil, `{"prefix":%q}`, name)
	frame := append(binary.BigEndian.AppendUint32([]byte{0}, uint32(len(request))), request...)
	body, err := c.post(ctx, "LockService/WatchLocks", "application/connect+json", frame) // Canceling ctx closes the body.
	if err != nil {
		return nil, err
	}
	await := func(kind string) error {
		for event := (struct{ Kind string }{}); event.Kind != kind; {
			var header [5]byte
			if _, err := io.ReadFull(body, header[:]); err != nil {
				return err
			}
			message := make([]byte, binary.BigEndian.Uint32(header[1:]))
			if _, err := io.ReadFull(body, message); err != nil {
				return err
			}
			if err := json.Unmarshal(message, &event); err != nil {
				return err
			}
		}
		return nil
	}
	return func() error { return await("LOCK_EVENT_KIND_GRANTED") }, await("LOCK_EVENT_KIND_PROGRESS")
}

func (c *httpClient) count(ctx context.Context, prefix string) (n int, _ error) {
	for token := ""; ; {
		var page listing
		if err := c.call(ctx, "LockService/ListLocks", object{"prefix": prefix, "pageToken": token}, &page); err != nil {
			return 0, err
		}
		n, token = n+page.below(prefix), page.NextPageToken
		if token == "" {
			return n, nil
		}
	}
}

func (c *httpClient) close(ctx context.Context) error {
	defer c.http.CloseIdleConnections()
	return c.call(ctx, "SessionService/CloseSession", object{"sessionId": c.session}, &struct{}{})
}
