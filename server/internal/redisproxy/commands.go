package redisproxy

import (
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/redisproxy/wire"
)

const notACache = "This is the Redis proxy of Holdfast, which serves only locks. Use a separate Redis client for other data"

var (
	errSyntax     = wire.Errorf("syntax error")
	errNotInteger = wire.Errorf("value is not an integer or out of range")
)

// keyCommand is a command on keys. It is available to both connections and scripts.
type keyCommand struct {
	minArgs, maxArgs int // after the name
	run              func(t *transaction, args []string) (any, error)
}

const anyNumber = math.MaxInt

var keyCommands = map[string]keyCommand{
	"GET":      {1, 1, func(t *transaction, args []string) (any, error) { return t.get(args[0]) }},
	"MGET":     {1, anyNumber, (*transaction).mget},
	"GETRANGE": {3, 3, (*transaction).getRange},
	"EXISTS":   {1, anyNumber, (*transaction).exists},
	"TTL":      {1, 1, func(t *transaction, args []string) (any, error) { return t.ttl(args[0], time.Second) }},
	"PTTL":     {1, 1, func(t *transaction, args []string) (any, error) { return t.ttl(args[0], time.Millisecond) }},
	"SET":      {2, anyNumber, (*transaction).set},
	"SETEX":    {3, 3, func(t *transaction, a []string) (any, error) { return t.set([]string{a[0], a[2], "EX", a[1]}) }},
	"PSETEX":   {3, 3, func(t *transaction, a []string) (any, error) { return t.set([]string{a[0], a[2], "PX", a[1]}) }},
	"SETNX":    {2, 2, (*transaction).msetNX},
	"MSETNX":   {2, anyNumber, (*transaction).msetNX},
	"MSET":     {2, anyNumber, (*transaction).mset},
	"EXPIRE":   {2, anyNumber, func(t *transaction, args []string) (any, error) { return t.expire(args, "EX") }},
	"PEXPIRE":  {2, anyNumber, func(t *transaction, args []string) (any, error) { return t.expire(args, "PX") }},
	"DEL":      {1, anyNumber, (*transaction).del},
	"UNLINK":   {1, anyNumber, (*transaction).del},
	"DELEX":    {1, 3, (*transaction).delEx},
	"DELIFEQ":  {2, 2, func(t *transaction, a []string) (any, error) { return t.delEx([]string{a[0], "IFEQ", a[1]}) }},
	"SELECT":   {1, 1, selectDatabase},

	"EXPIREAT":  {2, anyNumber, func(t *transaction, args []string) (any, error) { return t.expire(args, "EXAT") }},
	"PEXPIREAT": {2, anyNumber, func(t *transaction, args []string) (any, error) { return t.expire(args, "PXAT") }},

	"HOLDFAST.TOKEN": {2, 2, (*transaction).token},
}

// readCommands are those that a script with the flag no-writes can call.
var readCommands = []string{"GET", "MGET", "GETRANGE", "EXISTS", "TTL", "PTTL", "SELECT", "HOLDFAST.TOKEN"}

// call runs a command on keys.
func (t *transaction) call(args []string) (any, error) {
	name := strings.ToUpper(args[0])
	command, ok := keyCommands[name]
	if !ok {
		return nil, errUnknownCommand(args[0])
	}
	if n := len(args) - 1; n < command.minArgs || n > command.maxArgs {
		return nil, errArguments(name)
	}
	if t.readOnly && !slices.Contains(readCommands, name) {
		return nil, wire.Errorf("Write commands are not allowed from read-only scripts.")
	}
	return command.run(t, args[1:])
}

// Clients recognize the first words.
func errUnknownCommand(name string) error {
	return wire.Errorf("unknown command '%.64s'. %s", name, notACache)
}

func errArguments(command string) error {
	return wire.Errorf("wrong number of arguments for '%s' command", strings.ToLower(command))
}

// selectDatabase has no effect, because all databases share one namespace.
func selectDatabase(_ *transaction, args []string) (any, error) {
	if _, err := strconv.ParseUint(args[0], 10, 31); err != nil {
		return nil, errNotInteger
	}
	return wire.OK, nil
}

func (t *transaction) get(redisKey string) (any, error) {
	k, err := t.open(redisKey, contents)
	if err != nil || !k.exists {
		return nil, err
	}
	return k.value, nil
}

func (t *transaction) mget(keys []string) (any, error) {
	if len(keys) > maxKeys {
		return nil, wire.Errorf("a command or script can use at most %d keys", maxKeys)
	}
	values := make([]any, len(keys))
	for i, redisKey := range keys {
		var err error
		if values[i], err = t.get(redisKey); err != nil {
			return nil, err
		}
	}
	return values, nil
}

func (t *transaction) getRange(args []string) (any, error) {
	start, startErr := strconv.ParseInt(args[1], 10, 32)
	end, endErr := strconv.ParseInt(args[2], 10, 32)
	if startErr != nil || endErr != nil {
		return nil, errNotInteger
	}
	reply, err := t.get(args[0])
	value, _ := reply.(string)
	length := int64(len(value))
	if start < 0 {
		start = max(start+length, 0)
	}
	if end < 0 {
		end = max(end+length, 0)
	}
	end = min(end, length-1)
	if start > end {
		return "", err
	}
	return value[start : end+1], nil
}

func (t *transaction) exists(keys []string) (any, error) {
	var count int64
	for _, redisKey := range keys {
		k, err := t.open(redisKey, existence)
		if err != nil {
			return nil, err
		}
		if k.exists {
			count++
		}
	}
	return count, nil
}

func (t *transaction) ttl(redisKey string, unit time.Duration) (any, error) {
	t.usedTTL = true
	k, err := t.open(redisKey, contents)
	switch {
	case err != nil:
		return nil, err
	case !k.exists:
		return int64(-2), nil
	case k.ttl == 0:
		return int64(-1), nil
	}
	return int64(k.ttl.Round(unit) / unit), nil
}

// expiryUnits has the options of SET that specify a TTL or, if they end in AT, a Unix time.
var expiryUnits = map[string]time.Duration{"EX": time.Second, "PX": time.Millisecond, "EXAT": time.Second, "PXAT": time.Millisecond}

// parseTTL parses the value of an option in expiryUnits. It returns 0 for a TTL that is not positive.
func parseTTL(text, option string) (time.Duration, error) {
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		return 0, errNotInteger
	}
	unit := expiryUnits[option]
	if strings.HasSuffix(option, "AT") {
		// Truncating the present time rounds the TTL up.
		now := time.Now().UnixNano() / int64(unit)
		if n <= now { // Redis would delete the key and report success, although the client's clock may only be slow
			return 0, wire.Errorf("the expire time %d has passed; the proxy's clock shows %d", n, now)
		}
		n -= now
	}
	if n > int64(MaxTTL/unit) {
		return 0, wire.Errorf("the TTL exceeds the limit of %s; use a shorter one and extend it", MaxTTL)
	}
	return time.Duration(max(n, 0)) * unit, nil
}

type setOptions struct {
	condition string // NX, XX, IFEQ or empty
	expected  string // for IFEQ
	get       bool
	keepTTL   bool
	ttl       time.Duration
}

func parseSetOptions(args []string) (o setOptions, err error) {
	for i := 0; i < len(args); i++ {
		switch option, hasValue := strings.ToUpper(args[i]), i+1 < len(args); {
		case (option == "NX" || option == "XX") && o.condition == "":
			o.condition = option
		case option == "IFEQ" && hasValue && o.condition == "":
			i++
			o.condition, o.expected = option, args[i]
		case option == "GET":
			o.get = true
		case option == "KEEPTTL" && o.ttl == 0:
			o.keepTTL = true
		case expiryUnits[option] != 0 && hasValue && o.ttl == 0 && !o.keepTTL:
			i++
			if o.ttl, err = parseTTL(args[i], option); err != nil {
				return o, err
			}
			if o.ttl == 0 {
				return o, wire.Errorf("invalid expire time in 'set' command")
			}
		default:
			return o, wire.Errorf("syntax error; SET supports NX, XX, IFEQ, GET, EX, PX, EXAT, PXAT and KEEPTTL")
		}
	}
	return o, nil
}

func (t *transaction) set(args []string) (any, error) {
	o, err := parseSetOptions(args[2:])
	if err != nil {
		return nil, err
	}
	// A script that has not looked at the key is storing data, whoever may hold it.
	if o.condition == "" && t.find(lockName(args[0])) == nil && !t.allowOverwrite {
		return nil, wire.Errorf("cannot set a key unconditionally; a lock needs NX. %s", notACache)
	}
	need := contents
	if o.condition == "NX" && !o.get {
		need = existence
	}
	k, err := t.open(args[0], need)
	if err != nil {
		return nil, err
	}
	var reply any
	if o.get && k.exists {
		reply = k.value
	}
	if o.condition == "NX" && k.exists || o.condition == "XX" && !k.exists || o.condition == "IFEQ" && (!k.exists || k.value != o.expected) {
		return reply, nil
	}
	if !o.get {
		reply = wire.OK
	}
	if o.keepTTL && k.exists {
		if k.value == args[1] {
			return reply, nil
		}
		o.ttl, t.usedTTL = k.ttl, true
	}
	return reply, k.write(true, args[1], o.ttl)
}

func (t *transaction) msetNX(pairs []string) (any, error) {
	if len(pairs)%2 != 0 {
		return nil, errArguments("MSETNX")
	}
	var keys []string
	for pair := range slices.Chunk(pairs, 2) {
		keys = append(keys, pair[0])
	}
	if count, err := t.exists(keys); err != nil || count != int64(0) {
		return int64(0), err
	}
	_, err := t.mset(pairs)
	return int64(1), err
}

func (t *transaction) mset(pairs []string) (any, error) {
	if len(pairs)%2 != 0 {
		return nil, errArguments("MSET")
	}
	for pair := range slices.Chunk(pairs, 2) {
		if _, err := t.set(pair); err != nil {
			return nil, err
		}
	}
	return wire.OK, nil
}

// expireConditions are the options of EXPIRE. A current TTL of 0 is infinite.
var expireConditions = map[string]func(current, ttl time.Duration) bool{
	"NX": func(current, _ time.Duration) bool { return current == 0 },
	"XX": func(current, _ time.Duration) bool { return current != 0 },
	"GT": func(current, ttl time.Duration) bool { return current != 0 && ttl > current },
	"LT": func(current, ttl time.Duration) bool { return current == 0 || ttl < current },
}

func parseExpireConditions(args []string) (map[string]bool, error) {
	given := map[string]bool{}
	for _, arg := range args {
		if expireConditions[strings.ToUpper(arg)] == nil {
			return nil, wire.Errorf("Unsupported option %.64s", arg)
		}
		given[strings.ToUpper(arg)] = true
	}
	switch {
	case given["NX"] && len(given) > 1:
		return nil, wire.Errorf("NX and XX, GT or LT options at the same time are not compatible")
	case given["GT"] && given["LT"]:
		return nil, wire.Errorf("GT and LT options at the same time are not compatible")
	}
	return given, nil
}

func (t *transaction) expire(args []string, option string) (any, error) {
	conditions, err := parseExpireConditions(args[2:])
	if err != nil {
		return nil, err
	}
	ttl, err := parseTTL(args[1], option)
	if err != nil {
		return nil, err
	}
	k, err := t.open(args[0], contents)
	if err != nil || !k.exists {
		return int64(0), err
	}
	for condition := range conditions {
		t.usedTTL = true
		if !expireConditions[condition](k.ttl, ttl) {
			return int64(0), nil
		}
	}
	return int64(1), k.write(ttl > 0, k.value, ttl)
}

func (t *transaction) del(keys []string) (any, error) {
	var count int64
	for _, redisKey := range keys {
		k, err := t.open(redisKey, contents)
		if err == nil && k.exists {
			count++
			err = k.write(false, "", 0)
		}
		if err != nil {
			return nil, err
		}
	}
	return count, nil
}

func (t *transaction) delEx(args []string) (any, error) {
	if len(args) == 1 {
		return t.del(args)
	}
	if len(args) != 3 || !strings.EqualFold(args[1], "IFEQ") {
		return nil, wire.Errorf("syntax error; DELEX supports IFEQ")
	}
	if value, err := t.get(args[0]); err != nil || value != args[2] {
		return int64(0), err
	}
	return t.del(args[:1])
}

// token implements HOLDFAST.TOKEN key value. The value keeps a client that has lost its lock from getting the
// token of the next holder.
func (t *transaction) token(args []string) (any, error) {
	k, err := t.open(args[0], contents)
	switch {
	case err != nil:
		return nil, err
	case k.change() != noEffect && k.change() != renews:
		return nil, wire.Errorf("the token is not known until the script has ended; ask for it in a separate command")
	case k.before.grant == nil || k.before.grant.value != args[1]:
		return nil, nil
	}
	return k.before.grant.token, nil
}
