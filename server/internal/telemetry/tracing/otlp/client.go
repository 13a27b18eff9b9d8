package otlp

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"strconv"
	"time"

	"connectrpc.com/connect"
	"github.com/cenkalti/backoff/v5"
	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/types/known/emptypb"
)

const (
	// The backoff is that of the official exporters.
	initialBackoff = 5 * time.Second
	maxBackoff     = 30 * time.Second
	maxRetryTime   = time.Minute

	maxResponseBytes = 64 << 10
)

// client implements otlptrace.Client, following https://opentelemetry.io/docs/specs/otlp/. It is safe
// for concurrent use.
type client struct {
	settings
	httpClient *http.Client
	// grpcClient is nil for OTLP/HTTP. A response keeps its content as unknown fields.
	grpcClient *connect.Client[tracepb.TracesData, emptypb.Empty]
}

func newClient(s settings) *client {
	transport := &http.Transport{
		Proxy: http.ProxyFromEnvironment, TLSClientConfig: s.tls, Protocols: new(http.Protocols),
		DialContext: (&net.Dialer{Timeout: 30 * time.Second}).DialContext, TLSHandshakeTimeout: 10 * time.Second,
		IdleConnTimeout: 90 * time.Second,
	}
	transport.Protocols.SetHTTP1(!s.grpc)
	transport.Protocols.SetHTTP2(true)
	if s.grpc && s.url.Scheme == "http" {
		transport.Protocols.SetUnencryptedHTTP2(true)
		transport.Proxy = nil // an HTTP proxy cannot forward it
	}
	c := &client{settings: s, httpClient: &http.Client{Transport: transport}}
	if s.grpc {
		options := []connect.ClientOption{connect.WithGRPC(), connect.WithReadMaxBytes(maxResponseBytes)}
		if s.gzip {
			options = append(options, connect.WithSendGzip())
		}
		c.grpcClient = connect.NewClient[tracepb.TracesData, emptypb.Empty](c.httpClient, s.url.String(), options...)
	}
	return c
}

func (c *client) Start(context.Context) error { return nil }

func (c *client) Stop(context.Context) error {
	c.httpClient.CloseIdleConnections()
	return nil
}

// UploadTraces retries temporary failures until ctx is done or maxRetryTime has passed.
func (c *client) UploadTraces(ctx context.Context, spans []*tracepb.ResourceSpans) error {
	data := &tracepb.TracesData{ResourceSpans: spans}
	send := func(ctx context.Context) error { return c.sendGRPC(ctx, data) }
	if c.grpc { // as in the official exporter, the timeout includes the retries
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, cmp.Or(c.timeout, maxRetryTime))
		defer cancel()
	} else {
		body, err := c.encode(data)
		if err != nil {
			return err
		}
		send = func(ctx context.Context) error { return c.sendHTTP(ctx, body) }
	}
	policy := backoff.NewExponentialBackOff()
	policy.InitialInterval, policy.MaxInterval = initialBackoff, maxBackoff
	var last error // says more than the context's error
	_, err := backoff.Retry(ctx, func() (struct{}, error) {
		attempt, cancel := context.WithTimeout(ctx, cmp.Or(c.timeout, maxRetryTime))
		defer cancel()
		last = send(attempt)
		return struct{}{}, last
	}, backoff.WithBackOff(policy), backoff.WithMaxElapsedTime(maxRetryTime))
	return cmp.Or(last, err)
}

// retryAfter marks err as temporary. Without a delay from the collector, the normal backoff applies.
func retryAfter(delay time.Duration, err error) error {
	if delay <= 0 {
		return err
	}
	return fmt.Errorf("%w (%w)", err, &backoff.RetryAfterError{Duration: delay})
}

func (c *client) sendGRPC(ctx context.Context, data *tracepb.TracesData) error {
	req := connect.NewRequest(data)
	maps.Copy(req.Header(), c.header.Clone())
	resp, err := c.grpcClient.CallUnary(ctx, req)
	if err == nil {
		return backoff.Permanent(partialSuccess(resp.Msg.ProtoReflect().GetUnknown()))
	}
	delay, throttled := retryInfo(err)
	switch connect.CodeOf(err) {
	case connect.CodeCanceled, connect.CodeDeadlineExceeded, connect.CodeAborted, connect.CodeOutOfRange,
		connect.CodeUnavailable, connect.CodeDataLoss:
		return retryAfter(delay, err)
	case connect.CodeResourceExhausted:
		if throttled {
			return retryAfter(delay, err)
		}
	}
	return backoff.Permanent(err)
}

func (c *client) encode(data *tracepb.TracesData) ([]byte, error) {
	body, err := marshal(data, c.json)
	if err != nil || !c.gzip {
		return body, err
	}
	var compressed bytes.Buffer
	w := gzip.NewWriter(&compressed)
	_, err = w.Write(body)
	err = errors.Join(err, w.Close())
	return compressed.Bytes(), err
}

func (c *client) sendHTTP(ctx context.Context, body []byte) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, c.url.String(), bytes.NewReader(body))
	if err != nil {
		return backoff.Permanent(err)
	}
	req.Header = c.header.Clone()
	req.Header.Set("Content-Type", protobufType)
	if c.json {
		req.Header.Set("Content-Type", jsonType)
	}
	if c.gzip {
		req.Header.Set("Content-Encoding", "gzip")
	}
	resp, err := c.httpClient.Do(req)
	if netErr, ok := errors.AsType[net.Error](err); ok && netErr.Timeout() {
		return err
	}
	if err != nil {
		return backoff.Permanent(err)
	}
	defer resp.Body.Close()
	reply, _ := io.ReadAll(io.LimitReader(resp.Body, maxResponseBytes)) // the status alone decides about a retry
	if resp.StatusCode/100 == 2 {
		return backoff.Permanent(httpPartialSuccess(resp.Header.Get("Content-Type"), reply))
	}
	err = fmt.Errorf("send to %s: %s: %.200q", c.url, resp.Status, reply)
	switch resp.StatusCode {
	case http.StatusTooManyRequests, http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		return retryAfter(parseRetryAfter(resp.Header.Get("Retry-After")), err)
	}
	return backoff.Permanent(err)
}

func parseRetryAfter(value string) time.Duration {
	if date, err := http.ParseTime(value); err == nil {
		return time.Until(date)
	}
	seconds, _ := strconv.ParseUint(value, 10, 32) // 0 if it is missing or invalid
	return time.Duration(seconds) * time.Second
}
