package script

import (
	"strings"
	"sync"

	lua "github.com/yuin/gopher-lua"

	"github.com/holdfast-dev/holdfast/server/internal/redisproxy/wire"
)

// concatenateName is the global that replaces the .. operator. It is not an identifier, so no local hides it.
const concatenateName = ".."

// allowed lists the standard functions that scripts can call, by library.
var allowed = map[string]string{
	"_G":     "assert error ipairs next pairs select tonumber tostring type unpack",
	"string": "byte char len lower sub upper",
	"table":  "concat getn insert remove",
	"math":   "abs ceil floor max min",
}

// libraries returns the functions of each library. Scripts cannot modify a function, so all of them share these.
var libraries = sync.OnceValue(func() map[string]map[string]lua.LValue {
	full := lua.NewState()
	defer full.Close()
	full.Register("tonumber", toNumber)
	found := map[string]map[string]lua.LValue{}
	for library, names := range allowed {
		found[library] = map[string]lua.LValue{}
		for name := range strings.FieldsSeq(names) {
			function := full.GetField(full.GetGlobal(library), name).(*lua.LFunction)
			if first, ok := firstNumericArgument[name]; ok {
				function.GFunction = coerceArguments(function.GFunction, first)
			}
			function.GFunction = limitResult(function.GFunction)
			found[library][name] = function
		}
	}
	found["_G"][concatenateName] = full.NewFunction(limitResult(concatenate))
	found["redis"] = map[string]lua.LValue{
		"status_reply":       full.NewFunction(statusReply),
		"error_reply":        full.NewFunction(errorReply),
		"log":                full.NewFunction(func(*lua.LState) int { return 0 }),
		"replicate_commands": full.NewFunction(func(state *lua.LState) int { state.Push(lua.LTrue); return 1 }),
	}
	return found
})

// openLibraries gives a new interpreter its own tables of the shared functions.
func openLibraries(state *lua.LState, call func([]string) (any, error)) {
	for library, functions := range libraries() {
		table := state.G.Global
		if library != "_G" {
			table = state.CreateTable(0, len(functions)+2)
			state.G.Global.RawSetString(library, table)
		}
		for name, function := range functions {
			table.RawSetString(name, function)
		}
		switch library {
		case "redis": // scripts test for the presence of its newer fields
			function := state.NewFunction(redisCall(call))
			table.RawSetString("call", function)
			table.RawSetString("pcall", function)
			continue
		case "string":
			metatable := indexedBy(state, table)
			for name, function := range stringArithmetic {
				metatable.RawSetString(name, state.NewFunction(function))
			}
			state.SetMetatable(lua.LString(""), metatable)
		}
		table.Metatable = indexedBy(state, state.NewFunction(func(state *lua.LState) int {
			state.RaiseError("%s is not available in lock scripts", strings.TrimPrefix(library+"."+state.Get(2).String(), "_G."))
			return 0
		}))
	}
}

func indexedBy(state *lua.LState, index lua.LValue) *lua.LTable {
	metatable := state.CreateTable(0, 1)
	metatable.RawSetString("__index", index)
	return metatable
}

// limitResult makes a function fail if its last result is too long a string.
func limitResult(function lua.LGFunction) lua.LGFunction {
	return func(state *lua.LState) int {
		results := function(state)
		if text, ok := state.Get(-1).(lua.LString); ok && results > 0 && len(text) > maxStringBytes {
			state.RaiseError("a string has %d bytes; the limit is %d", len(text), maxStringBytes)
		}
		return results
	}
}

func concatenate(state *lua.LState) int {
	a, b := state.Get(1), state.Get(2)
	if !lua.LVCanConvToString(a) || !lua.LVCanConvToString(b) {
		state.RaiseError("cannot concatenate %s and %s", a.Type(), b.Type())
	}
	state.Push(lua.LString(lua.LVAsString(a) + lua.LVAsString(b)))
	return 1
}

func statusReply(state *lua.LState) int {
	state.Push(singleField(state, "ok", state.CheckString(1)))
	return 1
}

// errorReply takes the first of several words as the error code, as Redis does.
func errorReply(state *lua.LState) int {
	text := strings.TrimPrefix(state.CheckString(1), "-")
	if !strings.Contains(text, " ") {
		text = "ERR " + text
	}
	state.Push(singleField(state, "err", text))
	return 1
}

func redisCall(call func([]string) (any, error)) lua.LGFunction {
	return func(state *lua.LState) int {
		args := make([]string, state.GetTop())
		if len(args) == 0 || len(args) > wire.MaxArguments {
			state.RaiseError("a command must have 1 to %d arguments", wire.MaxArguments)
		}
		for i := range args {
			args[i] = state.CheckString(i + 1)
		}
		reply, err := call(args)
		if err != nil {
			state.RaiseError("command failed") // Run returns err
		}
		state.Push(toLua(state, reply))
		return 1
	}
}
