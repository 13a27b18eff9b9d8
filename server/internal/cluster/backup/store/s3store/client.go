package s3store

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"sync/atomic"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/retry"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	smithytime "github.com/aws/smithy-go/time"
	smithyhttp "github.com/aws/smithy-go/transport/http"
)

const (
	// maxResponseBytes limits a buffered response. A page of 1,000 S3 keys takes at most about 4 MiB.
	maxResponseBytes = 16 << 20
	// maxClockSkew is tolerated without correction. S3 rejects a signature that is off by 15 minutes.
	maxClockSkew = 4 * time.Minute
)

// responseError is an error response. Its methods let the SDK's retry policy classify it.
type responseError struct {
	XMLName       xml.Name `xml:"Error"`
	Status        int      `xml:"-"`
	Code, Message string
}

// parseError leaves the code empty if body is not an error document.
func parseError(status int, body []byte) *responseError {
	e := &responseError{Status: status}
	_ = xml.Unmarshal(body, e)
	return e
}

func (e *responseError) Error() string {
	return fmt.Sprintf("%s (HTTP %d): %s", cmp.Or(e.Code, "error"), e.Status, cmp.Or(e.Message, http.StatusText(e.Status)))
}

func (e *responseError) ErrorCode() string   { return e.Code }
func (e *responseError) HTTPStatusCode() int { return e.Status }

// client sends requests with the credentials, the signer, the retry policy and the HTTP client of the AWS
// SDK. It is safe for concurrent use.
type client struct {
	config  aws.Config
	retryer aws.Retryer
	signer  *v4.Signer
	skew    atomic.Int64 // the server's clock minus the local one, in nanoseconds
}

// newClient requires config.Retryer.
func newClient(config aws.Config) *client {
	if config.HTTPClient == nil {
		config.HTTPClient = awshttp.NewBuildableClient()
	}
	retryer := config.Retryer()
	if config.RetryMaxAttempts != 0 {
		retryer = retry.AddWithMaxAttempts(retryer, config.RetryMaxAttempts)
	}
	signer := v4.NewSigner(func(o *v4.SignerOptions) { o.DisableURIPathEscaping = true })
	return &client{config: config, retryer: retryer, signer: signer}
}

// request can be sent repeatedly.
type request struct {
	Method string
	URL    *url.URL
	Header http.Header
	Body   []byte
}

// call sends a request, with retries, and returns the headers and the body of a successful response.
func (c *client) call(ctx context.Context, r request) (header http.Header, body []byte, err error) {
	err = c.retry(ctx, func() error {
		resp, err := c.send(ctx, r)
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		header = resp.Header
		if body, err = io.ReadAll(io.LimitReader(resp.Body, maxResponseBytes)); err != nil {
			return &smithyhttp.RequestSendError{Err: err}
		}
		// S3 can report a failure after it has sent the status 200.
		if e := parseError(http.StatusInternalServerError, body); e.Code != "" {
			return e
		}
		return nil
	})
	return header, body, err
}

// open is like call, but leaves it to the caller to read and close the body.
func (c *client) open(ctx context.Context, r request) (body io.ReadCloser, size int64, err error) {
	err = c.retry(ctx, func() error {
		resp, err := c.send(ctx, r) //nolint:bodyclose // the caller closes it
		if err == nil {
			body, size = resp.Body, resp.ContentLength
		}
		return err
	})
	return body, size, err
}

func (c *client) retry(ctx context.Context, try func() error) error {
	release := c.retryer.GetInitialToken()
	for attempt := 1; ; attempt++ {
		skew := c.skew.Load()
		err := try()
		_ = release(err) // only returns tokens to the retry quota
		retryable := err != nil && (c.retryer.IsErrorRetryable(err) || c.skew.Load() != skew)
		if !retryable || attempt >= c.retryer.MaxAttempts() || ctx.Err() != nil {
			return err
		}
		var quotaErr error
		if release, quotaErr = c.retryer.GetRetryToken(ctx, err); quotaErr != nil {
			return errors.Join(err, quotaErr)
		}
		delay, delayErr := c.retryer.RetryDelay(attempt, err)
		if stop := cmp.Or(delayErr, smithytime.SleepWithContext(ctx, delay)); stop != nil {
			return errors.Join(err, stop)
		}
	}
}

// send makes one attempt, and returns a *responseError unless the status is 2xx.
func (c *client) send(ctx context.Context, r request) (*http.Response, error) {
	req, err := c.sign(ctx, r)
	if err != nil {
		return nil, err
	}
	resp, err := c.config.HTTPClient.Do(req)
	if err != nil {
		return nil, &smithyhttp.RequestSendError{Err: err}
	}
	if resp.StatusCode/100 == 2 {
		return resp, nil
	}
	defer resp.Body.Close()
	if date, err := http.ParseTime(resp.Header.Get("Date")); err == nil && date.Sub(c.now()).Abs() > maxClockSkew {
		c.skew.Store(int64(time.Until(date)))
	}
	body, _ := io.ReadAll(io.LimitReader(resp.Body, maxResponseBytes)) // the status is enough for an error
	return nil, parseError(resp.StatusCode, body)
}

// now estimates the time at the server.
func (c *client) now() time.Time { return time.Now().Add(time.Duration(c.skew.Load())) }

func (c *client) sign(ctx context.Context, r request) (*http.Request, error) {
	req, err := http.NewRequestWithContext(ctx, r.Method, r.URL.String(), bytes.NewReader(r.Body))
	if err != nil {
		return nil, err
	}
	if r.Header != nil {
		req.Header = r.Header.Clone()
	}
	req.Header.Set("User-Agent", "holdfast")
	req.Header.Set("Accept-Encoding", "identity") // transparent decompression would hide the size
	if c.config.Credentials == nil || aws.IsCredentialsProvider(c.config.Credentials, aws.AnonymousCredentials{}) {
		return req, nil
	}
	credentials, err := c.config.Credentials.Retrieve(ctx)
	if err != nil {
		// The providers have already retried. Not wrapping their error prevents further attempts.
		return nil, errors.New("get AWS credentials: " + err.Error())
	}
	sum := sha256.Sum256(r.Body)
	hash := hex.EncodeToString(sum[:])
	req.Header.Set("X-Amz-Content-Sha256", hash)
	return req, c.signer.SignHTTP(ctx, credentials, req, hash, "s3", c.config.Region, c.now())
}
