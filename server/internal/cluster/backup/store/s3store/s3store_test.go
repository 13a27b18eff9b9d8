package s3store

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

func openHandler(t *testing.T, handler http.Handler, query string) *bucket {
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	isolate(t, staticKeys)
	b, err := openURL(t, "s3://abc?region=eu-west-1&endpoint="+server.URL+query)
	check(t, err)
	return b
}

// openReplying returns a bucket whose server always sends the same response.
func openReplying(t *testing.T, status int, header http.Header, body string) *bucket {
	return openHandler(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		maps.Copy(w.Header(), header)
		w.WriteHeader(status)
		fmt.Fprint(w, body)
	}), "")
}

func TestListRejectsIncompleteResponses(t *testing.T) {
	for body, want := range map[string]string{
		"":                        "unexpected EOF",
		"<html>a web page</html>": "expected element type <ListBucketResult>",
		"<ListBucketResult><Contents><Key>a</Key></Contents>":                  "unexpected EOF",
		"<ListBucketResult><IsTruncated>true</IsTruncated></ListBucketResult>": "no continuation token",
	} {
		var last error
		for _, err := range openReplying(t, http.StatusOK, nil, body).List(t.Context(), "", "") {
			last = err
		}
		if !strings.Contains(fmt.Sprint(last), want) {
			t.Errorf("%q: got %v, want %q", body, last, want)
		}
	}
}

func TestGetReportsTruncatedObject(t *testing.T) {
	r, size, err := openReplying(t, http.StatusOK, http.Header{"Content-Length": {"10"}}, "short").Get(t.Context(), "k")
	check(t, err)
	defer r.Close()
	if _, err := io.ReadAll(r); size != 10 || !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Errorf("got the size %d and %v, want 10 and %v", size, err, io.ErrUnexpectedEOF)
	}
}

func TestDeleteIgnoresOnlyMissingObjects(t *testing.T) {
	for status, ok := range map[int]bool{http.StatusNoContent: true, http.StatusNotFound: true, http.StatusForbidden: false} {
		if err := openReplying(t, status, nil, "").Delete(t.Context(), "k"); (err == nil) != ok {
			t.Errorf("status %d: got %v, want success=%v", status, err, ok)
		}
	}
}

func TestClientCorrectsClockSkew(t *testing.T) {
	b := openHandler(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		now := time.Now().Add(time.Hour).UTC()
		w.Header().Set("Date", now.Format(http.TimeFormat))
		if signed, _ := time.Parse("20060102T150405Z", r.Header.Get("X-Amz-Date")); now.Sub(signed).Abs() > 15*time.Minute {
			respond(http.StatusForbidden, "RequestTimeTooSkewed")(w)
		}
	}), "")
	check(t, b.Delete(t.Context(), "k"))
}
