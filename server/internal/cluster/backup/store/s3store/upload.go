package s3store

import (
	"context"
	"crypto/md5"
	"encoding/base64"
	"encoding/xml"
	"errors"
	"net/http"
	"net/url"
	"strconv"
	"time"
)

const (
	// partBytes is how much an upload buffers. S3 allows 10,000 parts, so an object can have 78 GiB.
	partBytes = 8 << 20
	// abortTimeout is short because an abort can delay a shutdown. A lifecycle rule removes what is left.
	abortTimeout = 2 * time.Second
)

// upload writes one object: with a single request if it fits in one part, and otherwise part by part.
// In both cases, the request that makes the object visible fails if the key is taken.
type upload struct {
	ctx    context.Context
	bucket *bucket
	key    string

	buffer []byte // the next part
	id     string // of the multipart upload, once it has started
	parts  []part
	err    error // the first failure, after which the object must not be committed
}

type part struct {
	PartNumber int
	ETag       string
}

func (u *upload) Write(p []byte) (int, error) {
	written := 0
	for written < len(p) && u.err == nil {
		if len(u.buffer) == partBytes {
			u.err = u.sendPart()
			continue
		}
		n := min(len(p)-written, partBytes-len(u.buffer))
		u.buffer = append(u.buffer, p[written:written+n]...)
		written += n
	}
	return written, u.err
}

// put returns a request that sends the buffer.
func (u *upload) put(query url.Values, header http.Header) request {
	r := u.bucket.request(http.MethodPut, u.key, query)
	r.Header, r.Body = header, u.buffer
	if u.bucket.contentMD5 { // buckets with Object Lock require it
		sum := md5.Sum(r.Body)
		r.Header.Set("Content-MD5", base64.StdEncoding.EncodeToString(sum[:]))
	}
	return r
}

func (u *upload) sendPart() error {
	if u.id == "" {
		r := u.bucket.request(http.MethodPost, u.key, url.Values{"uploads": {""}})
		r.Header = u.bucket.header
		var created struct {
			XMLName xml.Name `xml:"InitiateMultipartUploadResult"`
			ID      string   `xml:"UploadId"`
		}
		if _, err := u.bucket.call(u.ctx, "CreateMultipartUpload", r, &created); err != nil {
			return err
		}
		if created.ID == "" { // a server could take a part without an ID for an unconditional PutObject
			return errors.New("S3 CreateMultipartUpload: the response has no upload ID")
		}
		u.id = created.ID
	}
	number := len(u.parts) + 1
	r := u.put(url.Values{"uploadId": {u.id}, "partNumber": {strconv.Itoa(number)}}, http.Header{})
	header, err := u.bucket.call(u.ctx, "UploadPart", r, nil)
	if err != nil {
		return err
	}
	u.parts = append(u.parts, part{number, header.Get("ETag")})
	u.buffer = make([]byte, 0, partBytes) // the transport may still be reading the old one
	return nil
}

func (u *upload) commit() error {
	if u.err != nil {
		return u.err
	}
	if len(u.parts) == 0 {
		r := u.put(nil, u.bucket.header.Clone())
		r.Header.Set("If-None-Match", "*")
		_, err := u.bucket.call(u.ctx, "PutObject", r, nil)
		return err
	}
	if err := u.sendPart(); err != nil {
		return err
	}
	body, err := xml.Marshal(struct {
		XMLName xml.Name `xml:"http://s3.amazonaws.com/doc/2006-03-01/ CompleteMultipartUpload"`
		Part    []part
	}{Part: u.parts})
	if err != nil {
		return err
	}
	r := u.bucket.request(http.MethodPost, u.key, url.Values{"uploadId": {u.id}})
	r.Header, r.Body = http.Header{"Content-Type": {"application/xml"}, "If-None-Match": {"*"}}, body
	// S3 sends the status before it has assembled the object, so only the body proves success.
	var completed struct {
		XMLName xml.Name `xml:"CompleteMultipartUploadResult"`
	}
	_, err = u.bucket.call(u.ctx, "CompleteMultipartUpload", r, &completed)
	return err
}

// abort tries to delete the parts, even if the upload was canceled.
func (u *upload) abort() {
	if u.id == "" {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(u.ctx), abortTimeout)
	defer cancel()
	_, _ = u.bucket.call(ctx, "AbortMultipartUpload", u.bucket.request(http.MethodDelete, u.key, url.Values{"uploadId": {u.id}}), nil)
}
