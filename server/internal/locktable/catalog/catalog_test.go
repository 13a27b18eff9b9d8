package catalog

import (
	"encoding/hex"
	"errors"
	"strings"
	"testing"
)

// changeLog is a Store that lists its calls.
type changeLog []string

func (l *changeLog) AddToken(token *APIToken)    { *l = append(*l, "add "+token.ID) }
func (l *changeLog) MarkTokenRevoked(id string)  { *l = append(*l, "revoke "+id) }
func (l *changeLog) DeleteToken(id string)       { *l = append(*l, "delete "+id) }
func (l *changeLog) AddRecord(r DirectoryRecord) { *l = append(*l, "add "+r.Key+"="+string(r.Value)) }
func (l *changeLog) DeleteRecord(key string)     { *l = append(*l, "delete "+key) }

type fixture struct {
	*Catalog
	t   *testing.T
	log changeLog
}

func newFixture(t *testing.T, maxTokens int) *fixture {
	f := &fixture{t: t}
	f.Catalog = New(&f.log, maxTokens)
	return f
}

// expect checks the changes since the last call.
func (f *fixture) expect(changes string) {
	f.t.Helper()
	if got := strings.Join(f.log, ", "); got != changes {
		f.t.Errorf("got the changes %q, want %q", got, changes)
	}
	if err := f.CheckInvariants(); err != nil {
		f.t.Error(err)
	}
	f.log = nil
}

func (f *fixture) create(token APIToken, want error, changes string) {
	f.t.Helper()
	if created, err := f.CreateToken(token, true); !errors.Is(err, want) || created != strings.Contains(changes, "add") {
		f.t.Errorf("CreateToken(%s) = %t, %v; want the error %v", token.ID, created, err, want)
	}
	f.expect(changes)
}

func (f *fixture) revoke(id string, want error, changes string) {
	f.t.Helper()
	if revoked, err := f.RevokeToken(id); !errors.Is(err, want) || revoked != (changes != "") {
		f.t.Errorf("RevokeToken(%s) = %t, %v; want the error %v", id, revoked, err, want)
	}
	f.expect(changes)
}

// HF-15.4
func TestRevokedTokenIsRetainedForRetries(t *testing.T) {
	f, a := newFixture(t, 1), APIToken{ID: "a", ExpiresAt: 1}
	f.create(a, nil, "add a")
	before := f.Tokens()
	f.revoke("a", nil, "revoke a")
	f.revoke("a", nil, "")
	f.create(a, nil, "")
	f.create(APIToken{ID: "a", Name: "other"}, ErrTokenExists, "")
	_, was := before.Get("a")
	if _, is := f.Tokens().Get("a"); !was || is {
		t.Errorf("the token is in the earlier set: %t, and in the current one: %t", was, is)
	}
	f.create(APIToken{ID: "b", ExpiresAt: 1}, nil, "add b")
	f.revoke("b", nil, "revoke b, delete a")
	f.revoke("a", ErrTokenNotFound, "")
}

// HF-15.4
func TestCreateTokenPrunesTwoExpiredTokens(t *testing.T) {
	f := newFixture(t, 3)
	for i, id := range []string{"a", "b", "c"} {
		f.create(APIToken{ID: id, ExpiresAt: int64(30 - 10*i)}, nil, "add "+id)
	}
	f.create(APIToken{ID: "d", CreatedAt: 9}, ErrTooManyTokens, "")
	f.create(APIToken{ID: "d", CreatedAt: 99}, nil, "delete c, delete b, add d")
}

// HF-30.13
func TestImportReplacesOnlyImportedTokens(t *testing.T) {
	directory, member := newFixture(t, 3), newFixture(t, 3)
	transfer := func(changes string) {
		t.Helper()
		export, ok := member.DecodeExport(directory.ExportTokens(7))
		if !ok || export.Version != 7 {
			t.Fatalf("DecodeExport = %+v, %t", export, ok)
		}
		member.ImportTokens(export)
		member.expect(changes)
	}
	for _, id := range []string{"a", "b", "c"} {
		directory.create(APIToken{ID: id, ExpiresAt: 1}, nil, "add "+id)
	}
	member.create(APIToken{ID: "own", ExpiresAt: 1}, nil, "add own")
	transfer("add a, add b, add c")
	directory.revoke("a", nil, "revoke a")
	member.revoke("b", nil, "revoke b")
	transfer("delete a, delete c, add c")
	if _, ok := newFixture(t, 1).DecodeExport(directory.ExportTokens(7)); ok {
		t.Error("an export with too many tokens was accepted")
	}
}

// HF-10.7: exports are stored in the log.
func TestExportFormat(t *testing.T) {
	f := newFixture(t, 1)
	f.create(APIToken{ID: "a", Name: "n", Hash: [32]byte{0xff}, CreatedAt: 1, ExpiresAt: 2, CreatedBy: "admin"}, nil, "add a")
	data := f.ExportTokens(7)
	if got, want := hex.EncodeToString(data), "010701"+"0161"+"016e"+"20ff"+strings.Repeat("00", 31)+"020400"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	for _, malformed := range []string{"", string(data[:len(data)-1]), string(data) + "\x00", "\x02" + string(data[1:])} {
		if _, ok := f.DecodeExport([]byte(malformed)); ok {
			t.Errorf("%x was accepted", malformed)
		}
	}
}

// HF-30.12
func TestPutRecord(t *testing.T) {
	f, value := newFixture(t, 0), []byte("1")
	f.PutRecord(DirectoryRecord{"a", value})
	value[0] = '2' // the log entry's memory is reused
	f.PutRecord(DirectoryRecord{"b", value})
	f.PutRecord(DirectoryRecord{"b", []byte("3")})
	f.PutRecord(DirectoryRecord{"b", nil})
	f.PutRecord(DirectoryRecord{"c", nil})
	f.expect("add a=1, add b=2, delete b, add b=3, delete b")
	if a, b := f.Record("a"), f.Record("b"); string(a) != "1" || b != nil {
		t.Errorf("got a=%q and b=%q, want 1 and nil", a, b)
	}
}
