package protoconv

import (
	"encoding/base64"
	"fmt"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/lockname"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
)

// MaxPageBytes bounds the encoded size of a page, and of the holder and waiter lists of one lock.
// gRPC clients reject responses larger than 4 MiB by default.
const MaxPageBytes = 1 << 20

// A page token is opaque to clients. It is the base64 encoding of one of these prefixes followed by
// the key of the last item on the previous page.
const (
	lockTokenPrefix    = "l:"
	sessionTokenPrefix = "s:"
)

// ParsePageSize validates a request's page_size field. 0 means the default of 100.
func ParsePageSize(size uint32) (int, *v1.Error) {
	switch {
	case size == 0:
		return defaultPageSize, nil
	case size > maxPageSize:
		return 0, apierror.Invalid("page_size", strconv.FormatUint(uint64(size), 10), PageSizeLimit)
	}
	return int(size), nil
}

// TruncatePage returns the longest prefix of items that fits in MaxPageBytes. It always keeps the
// first item, so that paging makes progress.
func TruncatePage[M proto.Message](items []M) []M {
	size := 0
	for i, item := range items {
		size += proto.Size(item)
		if size > MaxPageBytes && i > 0 {
			return items[:i]
		}
	}
	return items
}

// TruncateLock drops the holders and waiters that exceed MaxPageBytes. The totals are unchanged.
func TruncateLock(lock *v1.Lock) {
	lock.Holders, lock.Waiters = TruncatePage(lock.Holders), TruncatePage(lock.Waiters)
}

// LockPageToken returns the token for the page that follows the named lock.
func LockPageToken(last string) string { return encodePageToken(lockTokenPrefix, last) }

// SessionPageToken returns the token for the page that follows the given session.
func SessionPageToken(last uint64) string {
	return encodePageToken(sessionTokenPrefix, strconv.FormatUint(last, 10))
}

// ParseLockPageToken returns the lock name after which a page starts, or "" for the first page.
func ParseLockPageToken(token string) (string, *v1.Error) {
	last, err := decodePageToken(lockTokenPrefix, token)
	if last != "" && lockname.Validate(last) != nil {
		return "", invalidPageToken()
	}
	return last, err
}

// ParseSessionPageToken returns the session ID after which a page starts, or 0 for the first page.
func ParseSessionPageToken(token string) (lockcmd.SessionID, *v1.Error) {
	last, err := decodePageToken(sessionTokenPrefix, token)
	if err != nil || last == "" {
		return 0, err
	}
	id, parseErr := strconv.ParseUint(last, 10, 64)
	if parseErr != nil {
		return 0, invalidPageToken()
	}
	return lockcmd.SessionID(id), nil
}

func encodePageToken(prefix, last string) string {
	return base64.RawURLEncoding.EncodeToString([]byte(prefix + last))
}

func decodePageToken(prefix, token string) (string, *v1.Error) {
	return decodeTokenUpTo(maxPageTokenBytes, prefix, token)
}

func decodeTokenUpTo(maxBytes int, prefix, token string) (string, *v1.Error) {
	if err := (fieldPath{}).checkString("page_token", token, maxBytes); err != nil || token == "" {
		return "", err
	}
	if err := CheckPageTokenFormat(token); err != nil {
		return "", err
	}
	data, err := base64.RawURLEncoding.DecodeString(token)
	last, ok := strings.CutPrefix(string(data), prefix)
	if err != nil || !ok || last == "" {
		return "", invalidPageToken()
	}
	return last, nil
}

// CheckPageTokenFormat refuses a token of a later format, which starts with "vN:". Format 1 has no such prefix.
func CheckPageTokenFormat(token string) *v1.Error {
	var format uint8
	if _, err := fmt.Sscanf(token, "v%d:", &format); err != nil || format <= 1 {
		return nil
	}
	return apierror.Invalid("page_token", fmt.Sprintf("it has format %d, but this version supports up to 1", format), "start again without a token")
}

func invalidPageToken() *v1.Error {
	return apierror.Invalid("page_token", "invalid token for this method", "use next_page_token from the previous page")
}
