package locks

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"os"
	"strconv"
	"strings"

	"google.golang.org/protobuf/encoding/protojson"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/exit"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/output"
)

// declarationEnv has the declarations of the enclosing `holdfast lock` commands, as a JSON object whose keys
// are their namespaces (HF-29.5).
const declarationEnv = "HOLDFAST_DECLARATION"

// inheritDeclarations reads the environment. Declarations of other namespaces are only passed on.
func (f *acquireFlags) inheritDeclarations(namespace string) error {
	text := os.Getenv(declarationEnv)
	if text == "" || f.noReentry {
		return nil
	}
	if err := json.Unmarshal([]byte(text), &f.declarations); err != nil || f.declarations[namespace] == nil {
		return err
	}
	f.declaration = &holdfastv1.Declaration{}
	return protojson.Unmarshal(f.declarations[namespace], f.declaration)
}

// readDeclaration sets f.declaration from the environment or else from --declare, because declarations do
// not nest within a namespace.
func (f *acquireFlags) readDeclaration(namespace string) error {
	if err := f.inheritDeclarations(namespace); err != nil {
		return exit.Usagef(inheritedVariableHint, "%s: %v", declarationEnv, err)
	}
	if f.declaration != nil || len(f.declare) == 0 {
		return nil
	}
	f.declaration = &holdfastv1.Declaration{Id: rand.Text()}
	for _, text := range f.declare {
		claim, ok := parseDeclaredClaim(text)
		if !ok {
			return exit.Usagef("for example orders/42, stock=S or db/pool=2/5", "--declare %q: expected NAME, NAME=MODE or NAME=TAKE/PERMITS", text)
		}
		f.declaration.Claims = append(f.declaration.Claims, claim)
	}
	encoded, err := protojson.Marshal(f.declaration)
	if err != nil {
		return exit.Usagef("", "--declare: %v", err)
	}
	if f.declarations == nil {
		f.declarations = map[string]json.RawMessage{}
	}
	f.declarations[namespace] = encoded
	return nil
}

func parseDeclaredClaim(text string) (_ *holdfastv1.Claim, ok bool) {
	name, value := text, "X"
	if i := strings.LastIndexByte(text, '='); i >= 0 {
		name, value = text[:i], text[i+1:]
	}
	if k, n, found := strings.Cut(value, "/"); found {
		take, takeErr := strconv.ParseUint(k, 10, 31)
		permits, permitsErr := strconv.ParseUint(n, 10, 31)
		return &holdfastv1.Claim{Name: name, Take: uint32(take), Permits: uint32(permits)}, takeErr == nil && permitsErr == nil && take > 0
	}
	mode, err := (&acquireFlags{mode: value}).parsedMode()
	return &holdfastv1.Claim{Name: name, Mode: mode}, err == nil
}

// declarationVariable returns the environment entry for a command. Without a declaration it is empty, to
// hide one that --no-reentry has ignored.
func (f *acquireFlags) declarationVariable() string {
	if len(f.declarations) == 0 {
		return declarationEnv + "="
	}
	encoded, _ := json.Marshal(f.declarations) // cannot fail, because each value is valid JSON
	return declarationEnv + "=" + string(encoded)
}

// withDeclaration returns a context whose acquires carry the declaration, if there is one.
func (f *acquireFlags) withDeclaration(ctx context.Context, client *holdfast.Client) (context.Context, error) {
	if f.declaration == nil {
		return ctx, nil
	}
	var locks []holdfast.Lockable
	for _, c := range f.declaration.GetClaims() {
		if c.GetTake() > 0 {
			locks = append(locks, client.Semaphore(c.GetName(), int(c.GetPermits())).Take(int(c.GetTake())))
			continue
		}
		mode, err := (&acquireFlags{mode: output.ModeName(c.GetMode())}).sdkMode()
		if err != nil {
			return nil, err
		}
		locks = append(locks, client.Lock(c.GetName()).Mode(mode))
	}
	return client.DeclareWithID(ctx, f.declaration.GetId(), locks...), nil
}
