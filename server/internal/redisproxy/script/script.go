// Package script runs the Lua scripts of Redis clients in a sandbox.
//
// The interpreter, gopher-lua, cannot limit its memory. The sandbox does so by limiting the number of
// instructions and what each one can allocate: no string exceeds maxStringBytes, and no table grows by more
// than wire.MaxArguments elements at a time. The library omits every function whose cost does not follow
// from these limits, such as pattern matching. A script cannot catch an error.
package script

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"strconv"
	"strings"
	"time"

	lua "github.com/yuin/gopher-lua"
	"github.com/yuin/gopher-lua/ast"
	"github.com/yuin/gopher-lua/parse"

	"github.com/holdfast-dev/holdfast/server/internal/redisproxy/wire"
)

const (
	maxSourceBytes = 16 << 10
	maxSyntaxDepth = 200
	// The compiler keeps 17 KiB for each function, although its source may have only 14 bytes.
	maxFunctions = 16
	// A lock script needs about 50 instructions for each of at most 64 keys.
	maxInstructions = 10_000
	maxRunTime      = time.Second
	maxStringBytes  = 4 << 10
	maxCallDepth    = 32
	maxStackSize    = 2 * wire.MaxArguments
)

func init() {
	// Assigning to index n of a table allocates n elements, unless n is at least this.
	lua.MaxArrayIndex = wire.MaxArguments + 1
}

// Script is a compiled script. It is safe for concurrent use.
type Script struct {
	proto *lua.FunctionProto
	// ReadOnly means that the script has the flag no-writes, which the caller of Run must enforce.
	ReadOnly bool
}

// Compile parses a script of up to 16 KiB. Its errors are of type wire.Error.
func Compile(source string) (s *Script, err error) {
	if len(source) > maxSourceBytes {
		return nil, wire.Errorf("the script has %d bytes; the limit is %d", len(source), maxSourceBytes)
	}
	defer func() {
		if cause := recover(); cause != nil { // the compiler reports only some errors as values
			err = fmt.Errorf("%v", cause)
		}
		if err != nil {
			s, err = nil, wire.Errorf("cannot compile the script: %.200s", strings.TrimSpace(err.Error()))
		}
	}()
	source, readOnly, err := cutShebang(source)
	if err != nil {
		return nil, err
	}
	chunk, err := parse.Parse(strings.NewReader(source), "script")
	if err != nil {
		return nil, err
	}
	if err := new(syntaxBounds).apply(reflect.ValueOf(chunk), 0); err != nil {
		return nil, err
	}
	proto, err := lua.Compile(chunk, "script")
	return &Script{proto, readOnly}, err
}

// syntaxBounds counts the functions in a syntax tree.
type syntaxBounds struct{ functions int }

// apply checks the limits of a syntax tree, and replaces each a..b in it with a call of concatenate. The operator
// itself could double the length of a string with every instruction. It also respells numbers; see number.go.
func (b *syntaxBounds) apply(node reflect.Value, depth int) error {
	var children []reflect.Value
	switch node.Kind() {
	case reflect.Interface:
		if e, ok := node.Interface().(*ast.StringConcatOpExpr); ok {
			function := &ast.IdentExpr{ExprBase: e.ExprBase, Value: concatenateName}
			node.Set(reflect.ValueOf(&ast.FuncCallExpr{ExprBase: e.ExprBase, Func: function, Args: []ast.Expr{e.Lhs, e.Rhs}}))
		}
		if e, ok := node.Interface().(*ast.NumberExpr); ok {
			n, ok := parseNumber(e.Value)
			if !ok {
				return fmt.Errorf("malformed number %s", e.Value)
			}
			e.Value = strconv.FormatFloat(n, 'e', -1, 64)
		}
		children, depth = append(children, node.Elem()), depth+1
	case reflect.Pointer:
		children = append(children, node.Elem())
	case reflect.Slice:
		for i := range node.Len() {
			children = append(children, node.Index(i))
		}
	case reflect.Struct:
		if node.Type() == reflect.TypeFor[ast.FunctionExpr]() {
			b.functions++
		}
		for i := range node.NumField() {
			if node.Field(i).CanSet() {
				children = append(children, node.Field(i))
			}
		}
	}
	if depth > maxSyntaxDepth {
		return fmt.Errorf("it has more than %d levels of nesting", maxSyntaxDepth)
	}
	if b.functions > maxFunctions {
		return fmt.Errorf("it defines more than %d functions", maxFunctions)
	}
	for _, child := range children {
		if err := b.apply(child, depth); err != nil {
			return err
		}
	}
	return nil
}

// Run executes the script in a new interpreter, and returns its result as a reply (see package wire).
//
// call executes redis.call and redis.pcall, and must not block. If it fails, Run returns its error. Other
// errors are of type wire.Error.
func (s *Script) Run(keys, args []string, call func(args []string) (any, error)) (any, error) {
	state := lua.NewState(lua.Options{SkipOpenLibs: true, CallStackSize: maxCallDepth, RegistrySize: 128, RegistryMaxSize: maxStackSize})
	defer state.Close()
	var callErr error
	openLibraries(state, func(args []string) (reply any, err error) {
		reply, callErr = call(args)
		return reply, callErr
	})
	for name, values := range map[string][]string{"KEYS": keys, "ARGV": args} {
		table := state.CreateTable(len(values), 0)
		for _, value := range values {
			if len(value) > maxStringBytes {
				return nil, wire.Errorf("an element of %s has %d bytes; the limit is %d", name, len(value), maxStringBytes)
			}
			table.Append(lua.LString(value))
		}
		state.SetGlobal(name, table)
	}
	ctx, cancel := context.WithTimeoutCause(context.Background(), maxRunTime, fmt.Errorf("it ran for more than %s", maxRunTime))
	defer cancel()
	counted, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	state.SetContext(&instructionCounter{Context: counted, stop: stop})

	state.Push(state.NewFunctionFromProto(s.proto))
	err := state.PCall(0, 1, nil)
	switch failure, _ := errors.AsType[*lua.ApiError](err); {
	case callErr != nil:
		return nil, callErr
	case err == nil:
		return (&replyBudget{wire.MaxArguments, wire.MaxCommandBytes}).fromLua(state.Get(-1))
	case counted.Err() != nil:
		err = context.Cause(counted)
	case failure != nil:
		err = errors.New(errorText(failure.Object))
	}
	return nil, wire.Errorf("the script failed and had no effect: %.300s", err.Error())
}

func errorText(value lua.LValue) string {
	if table, ok := value.(*lua.LTable); ok {
		value = table.RawGetString("err")
	}
	return value.String()
}

var errInstructionLimit = fmt.Errorf("it exceeded %d instructions", maxInstructions)

// instructionCounter ends a script after maxInstructions. The interpreter calls Done before each one.
type instructionCounter struct {
	context.Context
	stop  context.CancelCauseFunc
	count int
}

func (c *instructionCounter) Done() <-chan struct{} {
	c.count++
	if c.count > maxInstructions {
		c.stop(errInstructionLimit)
	}
	return c.Context.Done()
}

// replyBudget is what remains of the limits on a script's result. A table can contain itself.
type replyBudget struct{ values, bytes int }

// fromLua converts a result as Redis does.
func (b *replyBudget) fromLua(value lua.LValue) (any, error) {
	table, _ := value.(*lua.LTable)
	b.values--
	b.bytes -= len(lua.LVAsString(value))
	if table != nil {
		b.bytes -= len(lua.LVAsString(table.RawGetString("err"))) + len(lua.LVAsString(table.RawGetString("ok")))
	}
	if b.values < 0 || b.bytes < 0 {
		return nil, wire.Errorf("the script had no effect, because its result exceeds %d values or %d bytes", wire.MaxArguments, wire.MaxCommandBytes)
	}
	switch value := value.(type) {
	case lua.LNumber:
		return int64(value), nil
	case lua.LString:
		return string(value), nil
	case lua.LBool:
		if value {
			return int64(1), nil
		}
	case *lua.LTable:
		if text, ok := table.RawGetString("err").(lua.LString); ok {
			return wire.Error(text), nil
		}
		if text, ok := table.RawGetString("ok").(lua.LString); ok {
			return wire.Status(text), nil
		}
		elements := []any{}
		for i := 1; table.RawGetInt(i) != lua.LNil; i++ {
			element, err := b.fromLua(table.RawGetInt(i))
			if err != nil {
				return nil, err
			}
			elements = append(elements, element)
		}
		return elements, nil
	}
	return nil, nil
}

// toLua converts the reply of a command as Redis does.
func toLua(state *lua.LState, reply any) lua.LValue {
	switch reply := reply.(type) {
	case int64:
		return lua.LNumber(reply)
	case string:
		return lua.LString(reply)
	case wire.Status:
		return singleField(state, "ok", string(reply))
	case []any:
		table := state.CreateTable(len(reply), 0)
		for _, element := range reply {
			table.Append(toLua(state, element))
		}
		return table
	}
	return lua.LFalse
}

func singleField(state *lua.LState, field, text string) *lua.LTable {
	table := state.CreateTable(0, 1)
	table.RawSetString(field, lua.LString(text))
	return table
}
