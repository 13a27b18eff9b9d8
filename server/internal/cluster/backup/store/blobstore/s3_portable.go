package blobstore

import (
	"bytes"
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/smithy-go/encoding/httpbinding"
	"github.com/aws/smithy-go/middleware"
	smithyhttp "github.com/aws/smithy-go/transport/http"
)

// maxResponseBytes limits a buffered response. A page of 1,000 S3 keys takes at most about 4 MiB.
const maxResponseBytes = 16 << 20

// makePortable limits a client to what other implementations of S3 and their proxies understand, and makes it check
// their responses.
func makePortable(o *s3.Options) {
	// By default, the SDK sends CRC32 in the trailer of an aws-chunked body. Buckets with Object Lock require some
	// checksum, and every server knows Content-MD5. Readers verify the objects' own checksums.
	contentMD5 := o.RequestChecksumCalculation != aws.RequestChecksumCalculationWhenRequired
	o.RequestChecksumCalculation = aws.RequestChecksumCalculationWhenRequired
	o.ResponseChecksumValidation = aws.ResponseChecksumValidationWhenRequired
	o.ContinueHeaderThresholdBytes = -1
	o.APIOptions = append(o.APIOptions, unsignAcceptEncoding, func(stack *middleware.Stack) error {
		err := errors.Join(
			stack.Initialize.Add(middleware.InitializeMiddlewareFunc("DateObjects", dateObjects), middleware.After),
			stack.Build.Add(middleware.BuildMiddlewareFunc("PlainURL", plainURL), middleware.After),
			stack.Deserialize.Add(middleware.DeserializeMiddlewareFunc("CheckResult", checkResult), middleware.After),
		)
		if err == nil && contentMD5 && (stack.ID() == "PutObject" || stack.ID() == "UploadPart") {
			err = smithyhttp.AddContentChecksumMiddleware(stack)
		}
		return err
	})
}

// unsignAcceptEncoding sets Accept-Encoding after the signature, because proxies rewrite that header.
func unsignAcceptEncoding(stack *middleware.Stack) error {
	step, err := stack.Finalize.Remove("DisableAcceptEncodingGzip")
	if err != nil {
		return err
	}
	return stack.Finalize.Add(step, middleware.After)
}

// escapedRune is how gocloud.dev stores some characters of a key, such as the slash in "v1../".
var escapedRune = regexp.MustCompile(`__0x([0-9a-f]+)__`)

func unescapeKey(key string) string {
	return escapedRune.ReplaceAllStringFunc(key, func(escaped string) string {
		code, _ := strconv.ParseInt(escapedRune.FindStringSubmatch(escaped)[1], 16, 32) // gocloud.dev has written it
		return string(rune(code))
	})
}

// plainURL addresses objects by the prefix as the operator wrote it, and removes the SDK's x-id parameter, which is
// not part of the S3 API.
func plainURL(ctx context.Context, in middleware.BuildInput, next middleware.BuildHandler) (middleware.BuildOutput, middleware.Metadata, error) {
	u := in.Request.(*smithyhttp.Request).URL
	u.Path = unescapeKey(u.Path)
	u.RawPath = httpbinding.EscapePath(u.Path, false)
	query := u.Query()
	query.Del("x-id")
	for _, name := range []string{"prefix", "start-after"} {
		if query.Has(name) {
			query.Set(name, unescapeKey(query.Get(name)))
		}
	}
	u.RawQuery = strings.ReplaceAll(query.Encode(), "+", "%20")
	return next.HandleBuild(ctx, in)
}

// dateObjects supplies the dates of a listing, which are optional and unused, but which gocloud.dev dereferences.
func dateObjects(ctx context.Context, in middleware.InitializeInput, next middleware.InitializeHandler) (middleware.InitializeOutput, middleware.Metadata, error) {
	out, metadata, err := next.HandleInitialize(ctx, in)
	if page, ok := out.Result.(*s3.ListObjectsV2Output); ok {
		for i := range page.Contents {
			page.Contents[i].LastModified = new(time.Time)
		}
	}
	return out, metadata, err
}

// resultElements has the root element of the response to each operation whose success only the body can show.
var resultElements = map[string]string{
	"ListObjectsV2":           "ListBucketResult",
	"CreateMultipartUpload":   "InitiateMultipartUploadResult",
	"CompleteMultipartUpload": "CompleteMultipartUploadResult",
}

// checkResult rejects what the SDK accepts: it takes an empty body or a web page for an empty bucket or a completed
// upload. A restore must not mistake a partial list for the whole archive either.
func checkResult(ctx context.Context, in middleware.DeserializeInput, next middleware.DeserializeHandler) (middleware.DeserializeOutput, middleware.Metadata, error) {
	out, metadata, err := next.HandleDeserialize(ctx, in)
	want := resultElements[middleware.GetOperationName(ctx)]
	resp, ok := out.RawResponse.(*smithyhttp.Response)
	if err != nil || !ok || want == "" || resp.StatusCode/100 != 2 {
		return out, metadata, err
	}
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxResponseBytes))
	resp.Body.Close()
	resp.Body = io.NopCloser(bytes.NewReader(body))
	if err != nil {
		return out, metadata, &smithyhttp.RequestSendError{Err: err} // is retried
	}
	var result struct {
		XMLName               xml.Name
		IsTruncated           bool
		NextContinuationToken string
		UploadID              string `xml:"UploadId"`
	}
	switch err = xml.Unmarshal(body, &result); {
	case err != nil:
		err = fmt.Errorf("the response is malformed: %w", err)
	case result.XMLName.Local == "Error": // S3 can report a failure after it has sent the status
		resp.StatusCode = http.StatusInternalServerError
	case result.XMLName.Local != want:
		err = fmt.Errorf("the response is malformed: got <%s> instead of <%s>", result.XMLName.Local, want)
	case result.IsTruncated && result.NextContinuationToken == "":
		err = errors.New("the list is truncated, but has no continuation token")
	case want == resultElements["CreateMultipartUpload"] && result.UploadID == "":
		err = errors.New("the response has no upload ID")
	}
	return out, metadata, err
}
