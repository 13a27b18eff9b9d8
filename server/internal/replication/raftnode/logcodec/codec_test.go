package logcodec

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"math"
	"math/rand/v2"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"google.golang.org/protobuf/proto"

	logv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/log/v1"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
)

// allCommands has one value of each command type, in declaration order.
var allCommands = []lockcmd.Command{
	&lockcmd.Bootstrap{}, &lockcmd.OpenSession{}, &lockcmd.RenewSession{}, &lockcmd.CloseSession{},
	&lockcmd.Acquire{}, &lockcmd.Release{}, &lockcmd.Convert{}, &lockcmd.Renew{}, &lockcmd.Cancel{},
	&lockcmd.RequestRelease{}, &lockcmd.ClearTombstone{}, &lockcmd.Freeze{}, &lockcmd.Thaw{},
	&lockcmd.RevokeGrant{}, &lockcmd.RevokeSession{}, &lockcmd.SetLimits{}, &lockcmd.SetSemantics{},
	&lockcmd.BeginTerm{}, &lockcmd.EndGrace{}, &lockcmd.Recover{}, &lockcmd.SetMemoryFull{}, &lockcmd.SetCapacity{},
	&lockcmd.SetPolicy{}, &lockcmd.CreateToken{}, &lockcmd.RevokeToken{}, &lockcmd.RecordAction{},
	&lockcmd.EnableSharding{}, &lockcmd.AttachDirectory{}, &lockcmd.SetPlacement{}, &lockcmd.ImportTombstones{}, &lockcmd.Reconcile{},
	&lockcmd.UpdateDirectory{}, &lockcmd.SyncTokens{},
}

func TestEveryCommandIsCovered(t *testing.T) {
	source, err := os.ReadFile("../../../locktable/lockcmd/command_methods.go")
	if err != nil {
		t.Fatal(err)
	}
	var declared, tried []string
	for _, m := range regexp.MustCompile(`(?m)^func \(c \*(\w+)\) isCommand\(`).FindAllStringSubmatch(string(source), -1) {
		declared = append(declared, m[1])
	}
	for _, c := range allCommands {
		tried = append(tried, reflect.TypeOf(c).Elem().Name())
	}
	if !slices.Equal(declared, tried) {
		t.Errorf("allCommands has %v, but lockcmd declares %v", tried, declared)
	}
}

// fill sets every field to a nonzero value, distinct where the type allows.
func fill(v reflect.Value, next *int64) {
	*next++
	switch v.Kind() {
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fill(v.Elem(), next)
	case reflect.Struct:
		for i := range v.NumField() {
			fill(v.Field(i), next)
		}
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 3, 3))
		for i := range v.Len() {
			fill(v.Index(i), next)
		}
	case reflect.Array:
		v.Set(reflect.ValueOf(sha256.Sum256(fmt.Append(nil, *next))))
	case reflect.String:
		v.SetString(strings.Repeat("ä", int(*next%7)+1) + string(rune('a'+*next%26)))
	case reflect.Bool:
		v.SetBool(true)
	case reflect.Int64:
		v.SetInt(math.MaxInt64 - *next)
	case reflect.Int32:
		v.SetInt(-*next)
	case reflect.Uint64:
		v.SetUint(math.MaxUint64 - uint64(*next))
	case reflect.Uint32:
		v.SetUint(math.MaxUint32 - uint64(*next))
	case reflect.Uint8: // Mode, DeadlockAction
		n := uint64(1)
		if v.Type() == reflect.TypeFor[lockcmd.Mode]() {
			n = uint64(*next)%uint64(lockcmd.X) + 1
		}
		v.SetUint(n)
	default:
		panic("fill: unsupported kind " + v.Kind().String())
	}
}

func filled(c lockcmd.Command, seed int64) lockcmd.Command {
	v := reflect.New(reflect.TypeOf(c).Elem())
	fill(v.Elem(), &seed)
	return decodable(v)
}

// decodable returns the command that v points to, with any semantics version or grace cause lowered to one that
// Decode accepts.
func decodable(v reflect.Value) lockcmd.Command {
	if c, ok := v.Interface().(*lockcmd.SetSemantics); ok {
		c.Version = min(c.Version, lockcmd.MaxSemanticsVersion)
	}
	if c, ok := v.Interface().(*lockcmd.BeginTerm); ok {
		c.StartGrace = min(c.StartGrace, lockcmd.GraceAfterRevert)
	}
	return v.Interface().(lockcmd.Command)
}

func roundTrip(t *testing.T, e Entry) Entry {
	t.Helper()
	frame, err := Encode(e)
	if err != nil {
		t.Fatal(err)
	}
	got, err := Decode(frame)
	if err != nil {
		t.Fatal(err)
	}
	return got
}

func TestRoundTripAllFields(t *testing.T) {
	var all []lockcmd.Command
	for i, c := range allCommands {
		want := Entry{Proposal: math.MaxUint64 - uint64(i), Version: lockcmd.MaxSemanticsVersion, Stamp: math.MaxInt64,
			Commands: []lockcmd.Command{filled(c, int64(i*50))}}
		if got := roundTrip(t, want); !reflect.DeepEqual(got, want) {
			t.Errorf("got %+v, want %+v", got, want)
		}
		all = append(all, want.Commands[0])
	}
	want := Entry{Proposal: 1, Version: lockcmd.MaxSemanticsVersion, Stamp: 5, Commands: all}
	if got := roundTrip(t, want); !reflect.DeepEqual(got, want) {
		t.Errorf("all commands in one entry: got %+v, want %+v", got, want)
	}
}

// Setting one field at a time catches swapped fields that fill sets to the same value.
func TestRoundTripSingleField(t *testing.T) {
	for _, c := range allCommands {
		eachLeaf(reflect.TypeOf(c).Elem(), nil, func(path []int) {
			v := reflect.New(reflect.TypeOf(c).Elem())
			seed := int64(40)
			fill(v.Elem().FieldByIndex(path), &seed)
			command := decodable(v)
			want := Entry{Version: command.MinVersion(), Commands: []lockcmd.Command{command}}
			if got := roundTrip(t, want); !reflect.DeepEqual(got, want) {
				t.Errorf("got %+v, want %+v", got.Commands[0], want.Commands[0])
			}
		})
	}
}

func eachLeaf(typ reflect.Type, path []int, do func(path []int)) {
	if typ.Kind() != reflect.Struct {
		do(path)
		return
	}
	for i := range typ.NumField() {
		eachLeaf(typ.Field(i).Type, append(append([]int(nil), path...), i), do)
	}
}

func TestRoundTripEmptyEntry(t *testing.T) {
	want := Entry{Proposal: 3, Version: 1, Stamp: 77}
	if got := roundTrip(t, want); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestDecodeDetectsBitFlipsAndTruncation(t *testing.T) {
	frame, err := Encode(Entry{Version: 1, Commands: []lockcmd.Command{filled(&lockcmd.Acquire{}, 1)}})
	if err != nil {
		t.Fatal(err)
	}
	for bit := range len(frame) * 8 {
		bad := bytes.Clone(frame)
		bad[bit/8] ^= 1 << (bit % 8)
		if _, err := Decode(bad); !datadir.IsClassified(err) {
			t.Fatalf("bit %d: %v", bit, err)
		}
	}
	for n := range frame {
		if _, err := Decode(frame[:n]); !datadir.IsCorruption(err) {
			t.Fatalf("truncated to %d bytes: %v", n, err)
		}
	}
}

func TestDecodeReportsNewerVersionAsUnsupported(t *testing.T) {
	later, err := Encode(Entry{Version: lockcmd.MaxSemanticsVersion + 1})
	if err != nil {
		t.Fatal(err)
	}
	frame, err := Encode(Entry{Version: 1})
	if err != nil {
		t.Fatal(err)
	}
	frame[0]++
	upgrade, err := Encode(Entry{Version: 1, Commands: []lockcmd.Command{
		&lockcmd.SetSemantics{Version: lockcmd.MaxSemanticsVersion + 1},
	}})
	if err != nil {
		t.Fatal(err)
	}
	for name, f := range map[string][]byte{"upgrade": upgrade, "semantics": later, "frame": frame} {
		_, err := Decode(f)
		var n datadir.UnsupportedVersionError
		if !errors.As(err, &n) || datadir.IsCorruption(err) {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

// framed adds a valid header to an entry's body.
func framed(body []byte) []byte {
	header := binary.BigEndian.AppendUint32([]byte{frameVersion}, crc32.Checksum(body, castagnoli))
	return append(header, body...)
}

func encodeStock(e Entry) ([]byte, error) {
	m, err := new(encoder).entry(e)
	if err != nil {
		return nil, err
	}
	body, err := proto.MarshalOptions{Deterministic: true}.Marshal(m)
	return framed(body), err
}

func decodeStock(d *Decoder, body []byte) (Entry, error) {
	var m logv1.Entry
	if err := proto.Unmarshal(body, &m); err != nil {
		return Entry{}, err
	}
	return d.entry(&m)
}

// The test shares one Decoder, to check that nothing leaks from one entry into the next.
func TestCodecAgreesWithStockProtobuf(t *testing.T) {
	random := rand.New(rand.NewPCG(3, 14))
	var decoder Decoder
	for range 2000 {
		e := randomEntry(random)
		want, err := encodeStock(e)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := Encode(e); err != nil || !bytes.Equal(got, want) {
			t.Fatalf("Encode(%+v) = %x, want %x (%v)", e, got, want, err)
		}
		decoded, err := decoder.Decode(want)
		if len(decoded.Commands) == 0 {
			decoded.Commands = nil
		}
		if err != nil || !reflect.DeepEqual(decoded, e) {
			t.Fatalf("got %+v, want %+v (%v)", decoded, e, err)
		}
	}
}

// Round trips would miss two fields that are swapped in both directions.
func TestFieldsMapToMatchingProtoFields(t *testing.T) {
	renamed := map[string]string{
		"wait_ms": "WaitLimit", "release_owner": "OnDeadlock", "not_reentrant": "NoReentry",
		"target": "Request", "cluster_id": "ClusterID", "directory_id": "DirectoryID",
	}
	normalize := strings.NewReplacer("_id", "", "_ms", "", "_", "")
	for _, c := range allCommands {
		typ := reflect.TypeOf(c).Elem()
		eachLeaf(typ, nil, func(path []int) {
			v, name := reflect.New(typ), typ.FieldByIndex(path).Name
			fill(v.Elem().FieldByIndex(path), new(int64))
			var m logv1.Command
			new(encoder).command(&m, v.Interface().(lockcmd.Command))
			message := m.ProtoReflect()
			inner := message.Get(message.WhichOneof(message.Descriptor().Oneofs().Get(0))).Message()
			if fence := inner.Descriptor().Fields().ByName("fence"); typ.Field(path[0]).Name == "Guard" {
				inner = inner.Get(fence).Message()
			} else if fence != nil && proto.Size(inner.Get(fence).Message().Interface()) == 0 {
				inner.Clear(fence)
			}
			for field := range inner.Range {
				got := field.TextName()
				if got == "hash" || got == "policy" { // the only bytes fields of their messages
					continue
				}
				if renamed[got] != name && !strings.EqualFold(normalize.Replace(got), name) {
					t.Errorf("%s.%s is encoded as %s", typ.Name(), name, got)
				}
			}
		})
	}
}

// Round trips cannot detect a change to the on-disk format, so this test spells out the bytes.
func TestGoldenEncoding(t *testing.T) {
	release := func(session lockcmd.SessionID, request uint64) lockcmd.Command {
		return &lockcmd.Release{Caller: lockcmd.Caller{Session: session, Request: request, Acked: 4}, Grant: 9}
	}
	e := Entry{Commands: []lockcmd.Command{
		release(5, 7), &lockcmd.RenewSession{Session: 6}, release(5, 8), release(6, 8),
	}}
	want := framed([]byte{
		0x1a, 10, 0x32, 8, 0x08, 5, 0x10, 7, 0x18, 4, 0x20, 9,
		0x1a, 4, 0x1a, 2, 0x08, 6,
		0x1a, 10, 0x32, 8, 0x08, 5, 0x10, 8, 0x18, 4, 0x20, 9,
		0x1a, 10, 0x32, 8, 0x08, 6, 0x10, 8, 0x18, 4, 0x20, 9,
	})
	if got, err := Encode(e); err != nil || !bytes.Equal(got, want) {
		t.Errorf("Encode = %x, want %x (%v)", got, want, err)
	}
	if back, err := Decode(want); err != nil || !reflect.DeepEqual(back, e) {
		t.Errorf("got %+v, want %+v (%v)", back, e, err)
	}
}

func randomEntry(random *rand.Rand) Entry {
	e := Entry{Proposal: random.Uint64(), Version: random.Uint32N(lockcmd.MaxSemanticsVersion + 1), Stamp: random.Int64()}
	for range random.IntN(100) {
		c := reflect.New(reflect.TypeOf(allCommands[random.IntN(len(allCommands))]).Elem())
		randomFields(random, c.Elem())
		e.Commands = append(e.Commands, decodable(c))
	}
	for _, c := range e.Commands {
		if c.MinVersion() > max(e.Version, 1) {
			e.Version = c.MinVersion()
		}
	}
	return e
}

// randomFields sets about half of the fields to random values.
func randomFields(random *rand.Rand, v reflect.Value) {
	if v.Kind() != reflect.Struct && random.IntN(2) == 0 {
		return
	}
	bits := random.Uint64() >> random.IntN(64)
	switch v.Kind() {
	case reflect.Pointer:
		if random.IntN(2) == 0 {
			v.Set(reflect.New(v.Type().Elem()))
			randomFields(random, v.Elem())
		}
	case reflect.Struct:
		for i := range v.NumField() {
			randomFields(random, v.Field(i))
		}
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1+random.IntN(5), 5))
		v.SetCap(v.Len())
		for i := range v.Len() {
			randomFields(random, v.Index(i))
		}
	case reflect.Array:
		v.Set(reflect.ValueOf(sha256.Sum256(fmt.Append(nil, bits))))
	case reflect.String:
		v.SetString(strings.Repeat("ü", random.IntN(1<<random.IntN(9))) + "x")
	case reflect.Bool:
		v.SetBool(true)
	case reflect.Int64, reflect.Int32:
		v.SetInt(int64(bits) * (1 - 2*int64(random.IntN(2))) << (64 - v.Type().Bits()) >> (64 - v.Type().Bits()))
	case reflect.Uint64, reflect.Uint32:
		v.SetUint(bits << (64 - v.Type().Bits()) >> (64 - v.Type().Bits()))
	case reflect.Uint8: // Mode, DeadlockAction
		highest := uint64(lockcmd.X)
		if v.Type() == reflect.TypeFor[lockcmd.DeadlockAction]() {
			highest = uint64(lockcmd.ReleaseOwner)
		}
		v.SetUint(bits % (highest + 1))
	default:
		panic("randomFields: unsupported kind " + v.Kind().String())
	}
}

func TestInvalidUTF8IsRejected(t *testing.T) {
	bad := Entry{Version: 1, Commands: []lockcmd.Command{&lockcmd.RevokeGrant{Reason: "a\xffb"}}}
	if frame, err := Encode(bad); err == nil {
		t.Errorf("Encode = %x, want an error", frame)
	}
	if _, err := Decode(framed([]byte{0x1a, 6, 0x52, 4, 0x12, 2, 'a', 0xff})); !datadir.IsCorruption(err) {
		t.Errorf("unexpected error value: %v", err)
	}
}

func TestDecodeSkipsUnknownFieldsButRejectsUnknownCommands(t *testing.T) {
	want := Entry{Version: 1, Commands: []lockcmd.Command{&lockcmd.RenewSession{Principal: "p", Session: 9}}}
	group := []byte{0xa3, 0x06, 0x08, 1, 0xa4, 0x06} // field 100, encoded as a group
	renewal := append([]byte{0x1a, 0, 0x1a, 4, 0x08, 9, 0x20, 7, 0x0a, 1, 'p', 0xad, 0x06, 1, 2, 3, 4}, group...)
	renewal[1] = byte(len(renewal) - 2)
	got, err := Decode(framed(append([]byte{0x08, 1, 0x2a, 1, 'x'}, renewal...)))
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v (%v)", got, want, err)
	}
	var n datadir.UnsupportedVersionError
	if _, err := Decode(framed([]byte{0x1a, 3, 0xa2, 0x06, 0})); !errors.As(err, &n) {
		t.Errorf("command 100: %v", err)
	}
	if _, err := Decode(framed([]byte{0x1a, 6, 0x2a, 4, 0x2a, 2, 0x10, 6})); !errors.As(err, &n) {
		t.Errorf("mode 6: %v", err)
	}
}

// Decoding must not take quadratic time or memory when a long entry is invalid from the start.
func TestDecodeRejectsLongInvalidEntry(t *testing.T) {
	empty := bytes.Repeat([]byte{0x1a, 0}, 200_000)
	var n datadir.UnsupportedVersionError
	if _, err := Decode(framed(empty)); !errors.As(err, &n) {
		t.Errorf("unexpected error value: %v", err)
	}
	claims := bytes.Repeat([]byte{0x2a, 2, 0x10, 6}, 50_000)
	acquire := append([]byte{0x2a, 0xc0, 0x9a, 0x0c}, claims...)
	if _, err := Decode(framed(append([]byte{0x1a, 0xc4, 0x9a, 0x0c}, acquire...))); !errors.As(err, &n) {
		t.Errorf("unexpected error value: %v", err)
	}
}

// FuzzDecode checks that errors are classified, that accepted entries round-trip, and that they
// match what stock protobuf decodes. The two parsers differ in which malformed input they accept.
func FuzzDecode(f *testing.F) {
	for i, c := range allCommands {
		frame, err := Encode(Entry{Version: 1, Commands: []lockcmd.Command{filled(c, int64(i))}})
		if err != nil {
			f.Fatal(err)
		}
		f.Add(frame[headerSize:])
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		e, err := Decode(framed(body))
		if err != nil {
			if !datadir.IsClassified(err) {
				t.Fatalf("unclassified error: %v", err)
			}
			return
		}
		if want, err := decodeStock(new(Decoder), body); err == nil && !reflect.DeepEqual(e, want) {
			t.Fatalf("got %+v, want %+v", e, want)
		}
		if again := roundTrip(t, e); !reflect.DeepEqual(again, e) {
			t.Errorf("%+v became %+v", e, again)
		}
	})
}

func BenchmarkEncode(b *testing.B) {
	for _, n := range []int{2, 128, 1024} {
		e := benchEntry(n)
		bench(b, "vtprotobuf", n, func() (any, error) { return Encode(e) })
		bench(b, "stock", n, func() (any, error) { return encodeStock(e) })
	}
}

func BenchmarkDecode(b *testing.B) {
	var decoder Decoder
	for _, n := range []int{2, 128, 1024} {
		frame, err := Encode(benchEntry(n))
		if err != nil {
			b.Fatal(err)
		}
		bench(b, "vtprotobuf", n, func() (any, error) { return decoder.Decode(frame) })
		bench(b, "stock", n, func() (any, error) { return decodeStock(&decoder, frame[headerSize:]) })
	}
}

// cpuTime returns the process's CPU time in nanoseconds, which is steadier than wall time on a busy
// machine.
func cpuTime(b *testing.B) int64 {
	var used syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &used); err != nil {
		b.Fatal(err)
	}
	return used.Utime.Nano() + used.Stime.Nano()
}

func bench(b *testing.B, name string, commands int, do func() (any, error)) {
	b.Run(fmt.Sprintf("commands=%d/%s", commands, name), func(b *testing.B) {
		b.ReportAllocs()
		before := cpuTime(b)
		for b.Loop() {
			if _, err := do(); err != nil {
				b.Fatal(err)
			}
		}
		b.ReportMetric(float64(cpuTime(b)-before)/float64(b.N*commands), "cpu-ns/command")
	})
}

// benchEntry returns an entry of n alternating acquires and releases.
func benchEntry(n int) Entry {
	e := Entry{Version: 1, Stamp: 1_000_000}
	for i := range n / 2 {
		caller := lockcmd.Caller{Principal: "anonymous", Session: 17, Request: uint64(1000 + i), Acked: 990}
		e.Commands = append(e.Commands,
			&lockcmd.Acquire{Caller: caller, Owner: "7", WaitLimit: 5000,
				Claims: []lockcmd.Claim{{Name: "orders/12345678", Mode: lockcmd.X}}},
			&lockcmd.Release{Caller: caller, Grant: 1<<48 + lockcmd.GrantID(i)})
	}
	return e
}

// futureCommand uses a feature of semantics version 2.
type futureCommand struct{ lockcmd.Command }

func (futureCommand) MinVersion() uint32 { return 2 }

// HF-10.7: a node that knows only version 1 reaches the same results and state as a newer one.
func TestCommandAboveEntryVersionIsRejectedByOlderNodes(t *testing.T) {
	open := &lockcmd.OpenSession{Namespace: lockcmd.DefaultNamespace, TTL: 1000}
	commands := []lockcmd.Command{futureCommand{open}, open}
	frame, err := Encode(Entry{Version: 1, Commands: commands})
	if err != nil {
		t.Fatal(err)
	}
	decoded, err := Decode(frame)
	if err != nil {
		t.Fatal(err)
	}
	older, newer := locktable.New(), locktable.New()
	got := older.Apply(lockcmd.Batch{Index: 1, Version: 1, Commands: decoded.Commands}).Results
	want := newer.Apply(lockcmd.Batch{Index: 1, Version: 1, Commands: commands}).Results
	if !reflect.DeepEqual(got, want) || got[0].Rejection != lockcmd.InvalidVersion || got[1].Outcome != lockcmd.Done { //nolint:govet // Result.Err is nil here
		t.Errorf("results = %+v, want %+v with only the first command rejected", got, want)
	}
	if older.Hash() != newer.Hash() {
		t.Error("state hashes differ")
	}
}
