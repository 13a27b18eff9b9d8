package script

// gopher-lua parses numbers by the rules of Go, so that "010" is 8, and its tonumber knows no exponents. The
// functions in this file replace each of its conversions with that of Lua 5.1.

import (
	"errors"
	"math"
	"strconv"
	"strings"

	lua "github.com/yuin/gopher-lua"
)

const whiteSpace = " \t\n\v\f\r"

// parseNumber accepts what C's strtod does.
func parseNumber(text string) (n float64, ok bool) {
	text = strings.ToLower(strings.Trim(text, whiteSpace))
	if strings.Contains(text, "x") && !strings.Contains(text, "p") {
		text += "p0" // Go requires an exponent in a hexadecimal number
	}
	n, err := strconv.ParseFloat(text, 64)
	return n, (err == nil || errors.Is(err, strconv.ErrRange)) && !strings.Contains(text, "_")
}

// coerce returns the number that a string spells, and any other value unchanged.
func coerce(value lua.LValue) lua.LValue {
	if text, ok := value.(lua.LString); ok {
		if n, ok := parseNumber(string(text)); ok {
			return lua.LNumber(n)
		}
	}
	return value
}

// checkNumber converts an argument or operand, or fails.
func checkNumber(state *lua.LState, i int) float64 {
	n, ok := coerce(state.Get(i)).(lua.LNumber)
	if !ok {
		state.RaiseError("cannot use a %s value as a number", state.Get(i).Type())
	}
	return float64(n)
}

func toNumber(state *lua.LState) int {
	value, result := state.CheckAny(1), lua.LNil
	switch base := state.OptInt(2, 10); {
	case base < 2 || base > 36:
		state.ArgError(2, "base out of range")
	case base == 10:
		if n, ok := coerce(value).(lua.LNumber); ok {
			result = n
		}
	default:
		digits := strings.ToLower(strings.Trim(state.CheckString(1), whiteSpace))
		if base == 16 {
			digits = strings.TrimPrefix(digits, "0x")
		}
		if n, err := strconv.ParseUint(digits, base, 64); err == nil {
			result = lua.LNumber(n)
		}
	}
	state.Push(result)
	return 1
}

// firstNumericArgument has the functions whose arguments are all numbers from some position on.
var firstNumericArgument = map[string]int{
	"abs": 1, "ceil": 1, "floor": 1, "max": 1, "min": 1, "char": 1,
	"byte": 2, "sub": 2, "unpack": 2, "remove": 2, "tonumber": 2, "concat": 3,
}

func coerceArguments(function lua.LGFunction, first int) lua.LGFunction {
	return func(state *lua.LState) int {
		for i := first; i <= state.GetTop(); i++ {
			if state.Get(i) != lua.LNil {
				state.Replace(i, lua.LNumber(checkNumber(state, i)))
			}
		}
		return function(state)
	}
}

// stringArithmetic has the metamethods of strings. The interpreter prefers them to its own conversion.
var stringArithmetic = map[string]lua.LGFunction{
	"__add": operator(func(a, b float64) float64 { return a + b }),
	"__sub": operator(func(a, b float64) float64 { return a - b }),
	"__mul": operator(func(a, b float64) float64 { return a * b }),
	"__div": operator(func(a, b float64) float64 { return a / b }),
	"__mod": operator(func(a, b float64) float64 { return a - math.Floor(a/b)*b }),
	"__pow": operator(math.Pow),
	"__unm": func(state *lua.LState) int {
		state.Push(lua.LNumber(-checkNumber(state, 1)))
		return 1
	},
}

func operator(apply func(a, b float64) float64) lua.LGFunction {
	return func(state *lua.LState) int {
		state.Push(lua.LNumber(apply(checkNumber(state, 1), checkNumber(state, 2))))
		return 1
	}
}
