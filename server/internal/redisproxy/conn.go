package redisproxy

import (
	"bufio"
	"container/list"
	"context"
	"crypto/sha1"
	"encoding/hex"
	"errors"
	"io"
	"net"
	"os"
	"runtime/debug"
	"strconv"
	"strings"
	"time"

	"connectrpc.com/connect/v2"

	"github.com/holdfast-dev/holdfast/server/internal/redisproxy/script"
	"github.com/holdfast-dev/holdfast/server/internal/redisproxy/wire"
)

const (
	writeTimeout = 10 * time.Second
	// minAuthTimeout lets a valid password outwait a flood of guesses; see maxNewCredentials.
	minAuthTimeout = 10 * time.Second
	// redisVersion is what clients are told. From this version, they release and extend a lock with IFEQ instead of WATCH.
	redisVersion = "8.4.0"
	// failoverChannel is where StackExchange.Redis listens for a change of primary, whether or not the program uses pub/sub.
	failoverChannel = "__Booksleeve_MasterChanged"
)

// conn is a client's connection. One goroutine executes its commands in order.
type conn struct {
	*Server
	socket  net.Conn
	address string
	ctx     context.Context // done once the connection has been evicted or has ended
	cancel  context.CancelFunc
	finish  context.CancelFunc // ends the connection once no command is in progress

	protocol int
	backend  *backend // nil until the client has authenticated; changed under Server.mu
	inMulti  bool
	quitting bool

	// Guarded by Server.mu.
	counted *tenant // nil once the connection has been evicted or has ended
	element *list.Element
}

// connCommand is a command that scripts cannot call.
type connCommand struct {
	minArgs, maxArgs int // after the name
	public           bool
	run              func(c *conn, ctx context.Context, args []string) (any, error)
}

var connCommands = map[string]connCommand{
	"AUTH":     {1, 2, true, (*conn).auth},
	"HELLO":    {0, 6, true, (*conn).hello},
	"PING":     {0, 1, true, (*conn).ping},
	"ECHO":     {1, 1, true, (*conn).ping},
	"QUIT":     {0, 0, true, (*conn).quit},
	"INFO":     {0, anyNumber, false, (*conn).info},
	"CLIENT":   {1, anyNumber, true, (*conn).client},
	"MULTI":    {0, 0, true, (*conn).multi},
	"EVAL":     {2, anyNumber, false, (*conn).eval},
	"EVALSHA":  {2, anyNumber, false, (*conn).evalSHA},
	"SCRIPT":   {1, anyNumber, false, (*conn).scriptCommand},
	"FLUSHDB":  {0, 1, false, (*conn).flushAll},
	"FLUSHALL": {0, 1, false, (*conn).flushAll},

	"SUBSCRIBE":  {0, anyNumber, true, (*conn).subscribe},
	"PSUBSCRIBE": {0, anyNumber, true, (*conn).subscribe},
	"SSUBSCRIBE": {0, anyNumber, true, (*conn).subscribe},
}

// serve answers commands until the connection ends, or until shutdown is done and no command is in progress.
func (c *conn) serve(shutdown context.Context) {
	context.AfterFunc(c.ctx, func() { c.socket.Close() })
	shutdown, c.finish = context.WithCancel(shutdown)
	defer c.finish()
	stop := context.AfterFunc(shutdown, func() { _ = c.socket.SetReadDeadline(time.Now()) }) // fails only if it is closed
	defer stop()
	defer func() {
		if cause := recover(); cause != nil {
			c.config.Logger.Error("panic in a connection", "client", c.address, "cause", cause, "stack", string(debug.Stack()))
		}
	}()
	r, w := bufio.NewReader(c.socket), bufio.NewWriterSize(c.socket, 512)
	for ; !c.quitting && shutdown.Err() == nil && c.ctx.Err() == nil; c.tenant().yield() {
		args, err := wire.ReadCommand(r)
		var reply any
		switch {
		case errors.Is(err, io.EOF), errors.Is(err, net.ErrClosed), errors.Is(err, os.ErrDeadlineExceeded):
			return
		case err != nil:
			reply, c.quitting = wire.Errorf("Protocol error: %.200s", err.Error()), true
		case len(args) == 0:
			continue
		default:
			reply = c.handle(args)
		}
		if c.socket.SetWriteDeadline(time.Now().Add(writeTimeout)) != nil || wire.WriteReply(w, c.protocol, reply) != nil || w.Flush() != nil {
			return
		}
	}
}

func (c *conn) tenant() *tenant {
	if c.backend == nil {
		return &c.anonymous
	}
	return c.backend.tenant
}

// handle executes a command and returns its reply.
func (c *conn) handle(args []string) any {
	start, name := time.Now(), strings.ToUpper(args[0])
	timeout, isLogin := c.config.Timeout, name == "AUTH" || name == "HELLO"
	if isLogin {
		timeout = max(timeout, minAuthTimeout)
	}
	ctx, cancel := context.WithTimeout(c.ctx, timeout)
	defer cancel()
	reply, err := c.dispatch(ctx, name, args)
	if err != nil {
		reply = errorReply(err)
	}
	if c.backend != nil && !isLogin && connect.CodeOf(err) == connect.CodeUnauthenticated {
		c.disconnect(c.backend)
	}
	result := resultOf(err)
	if result == resultUnavailable && c.ctx.Err() == nil {
		c.warnings.Do(func() { c.config.Logger.Warn("command failed", "client", c.address, "command", name, "error", err) })
	}
	c.metrics.observe(name, result, time.Since(start))
	return reply
}

func (c *conn) dispatch(ctx context.Context, name string, args []string) (any, error) {
	// Clients send a whole transaction at once, so its commands must not run although MULTI has failed.
	if c.inMulti && name != "QUIT" {
		c.inMulti = name != "EXEC" && name != "DISCARD"
		return nil, errMulti
	}
	command, isConnCommand := connCommands[name]
	if _, isKeyCommand := keyCommands[name]; !isConnCommand && !isKeyCommand {
		return nil, errUnknownCommand(args[0])
	}
	if c.backend == nil && !command.public {
		if err := c.login(ctx, ""); err != nil {
			return nil, err
		}
	}
	if !isConnCommand {
		return c.execute(ctx, func(t *transaction) (any, error) { return t.call(args) })
	}
	if n := len(args) - 1; n < command.minArgs || n > command.maxArgs {
		return nil, errArguments(name)
	}
	return command.run(c, ctx, args[1:])
}

// login changes the connection's credential. If that fails, the previous one stays in effect, as in Redis.
func (c *conn) login(ctx context.Context, credential string) error {
	// The SDK ignores surrounding space, so each spelling of one token would get its own connection to the cluster.
	credential = strings.TrimSpace(credential)
	if credential == "" && c.config.RequireAuth {
		return errNoAuth
	}
	b, err := c.authenticate(ctx, credential)
	switch {
	case errors.Is(err, errWrongPass) && credential == "":
		return errNoAuth
	case errors.Is(err, ErrOpenCluster):
		return wire.Errorf("%v, so this proxy must listen on a loopback address or be started with --insecure", err)
	case err != nil:
		return err
	}
	c.mu.Lock()
	if c.counted != nil {
		c.moveLocked(c, b.tenant)
	}
	previous := c.backend
	c.backend = b
	c.mu.Unlock()
	if previous != nil {
		c.releaseBackend(previous)
	}
	return nil
}

// auth ignores the user name, because the credential determines the principal.
func (c *conn) auth(ctx context.Context, args []string) (any, error) {
	return wire.OK, c.login(ctx, args[len(args)-1])
}

func (c *conn) hello(ctx context.Context, args []string) (any, error) {
	protocol := c.protocol
	if len(args) > 0 {
		if args[0] != "2" && args[0] != "3" {
			return nil, wire.Error("NOPROTO unsupported protocol version")
		}
		protocol, args = int(args[0][0]-'0'), args[1:]
	}
	for len(args) > 0 {
		switch option := strings.ToUpper(args[0]); {
		case option == "AUTH" && len(args) >= 3:
			if err := c.login(ctx, args[2]); err != nil {
				return nil, err
			}
			args = args[3:]
		case option == "SETNAME" && len(args) >= 2:
			args = args[2:]
		default:
			return nil, errSyntax
		}
	}
	c.protocol = protocol
	return wire.Map{"server", "redis", "version", redisVersion, "proto", int64(protocol), "id", int64(1),
		"mode", "standalone", "role", "master", "modules", []any{}}, nil
}

func (c *conn) ping(_ context.Context, args []string) (any, error) {
	if len(args) > 0 {
		return args[0], nil
	}
	return wire.Status("PONG"), nil
}

func (c *conn) quit(context.Context, []string) (any, error) {
	c.quitting = true
	return wire.OK, nil
}

// info has the fields that clients check before they use a server.
func (c *conn) info(context.Context, []string) (any, error) {
	return strings.Join([]string{"# Server", "redis_version:" + redisVersion, "holdfast_version:" + c.config.Version,
		"redis_mode:standalone", "arch_bits:64", "loading:0", "role:master", "cluster_enabled:0", ""}, "\r\n"), nil
}

func (c *conn) client(_ context.Context, args []string) (any, error) {
	if strings.EqualFold(args[0], "SETNAME") || strings.EqualFold(args[0], "SETINFO") {
		return wire.OK, nil
	}
	return nil, wire.Errorf("unknown subcommand '%.64s'. %s", args[0], notACache)
}

var errMulti = wire.Errorf("transactions are not supported, and none of their commands is executed; use SET with NX, or a script. %s", notACache)

func (c *conn) multi(context.Context, []string) (any, error) {
	c.inMulti = true
	return nil, errMulti
}

// subscribe ends the connection, because a subscriber does not pair replies with commands. Spring Data Redis with
// Jedis sends UNSUBSCRIBE and returns the connection to its pool, where each acquire would get the previous reply.
// StackExchange.Redis does pair them, and would reconnect without end.
func (c *conn) subscribe(_ context.Context, channels []string) (any, error) {
	c.quitting = len(channels) != 1 || !strings.HasSuffix(channels[0], failoverChannel) // it may have a prefix
	return nil, wire.Errorf("pub/sub is not supported; configure the lock library to poll. %s", notACache)
}

func (c *conn) flushAll(ctx context.Context, _ []string) (any, error) {
	if !c.config.AllowTestCommands {
		return nil, wire.Errorf("flushing would take locks from their holders; see 'holdfast revoke'. %s", notACache)
	}
	return wire.OK, c.flush(ctx)
}

// load returns a compiled script and its SHA-1, and adds it to the principal's cache.
func (c *conn) load(ctx context.Context, source string) (s *script.Script, digest string, err error) {
	sum, t := sha1.Sum([]byte(source)), c.backend.tenant
	digest = hex.EncodeToString(sum[:])
	s, cached := t.scripts.Get(digest)
	if cached {
		return s, digest, nil
	}
	err = t.interpret(ctx, func() error {
		s, err = script.Compile(source)
		return err
	})
	if err == nil {
		t.scripts.Add(digest, s)
	}
	return s, digest, err
}

func (c *conn) scriptCommand(ctx context.Context, args []string) (any, error) {
	switch subcommand := strings.ToUpper(args[0]); {
	case subcommand == "LOAD" && len(args) == 2:
		_, digest, err := c.load(ctx, args[1])
		return digest, err
	case subcommand == "EXISTS":
		found := make([]any, len(args)-1)
		for i, digest := range args[1:] {
			found[i] = int64(0)
			if c.backend.tenant.scripts.Contains(strings.ToLower(digest)) {
				found[i] = int64(1)
			}
		}
		return found, nil
	case subcommand == "FLUSH":
		c.backend.tenant.scripts.Purge()
		return wire.OK, nil
	}
	return nil, wire.Errorf("syntax error; SCRIPT supports LOAD, EXISTS and FLUSH")
}

func (c *conn) eval(ctx context.Context, args []string) (any, error) {
	s, _, err := c.load(ctx, args[0])
	if err != nil {
		return nil, err
	}
	return c.runScript(ctx, s, args[1:])
}

func (c *conn) evalSHA(ctx context.Context, args []string) (any, error) {
	s, ok := c.backend.tenant.scripts.Get(strings.ToLower(args[0]))
	if !ok {
		return nil, wire.Error("NOSCRIPT No matching script. Please use EVAL.")
	}
	return c.runScript(ctx, s, args[1:])
}

// runScript takes the number of keys, the keys, and the other arguments.
func (c *conn) runScript(ctx context.Context, s *script.Script, args []string) (any, error) {
	keys, err := strconv.Atoi(args[0])
	if err != nil || keys < 0 || keys >= len(args) {
		return nil, wire.Errorf("the number of keys must be from 0 to the number of arguments")
	}
	return c.execute(ctx, func(t *transaction) (reply any, err error) {
		t.readOnly = s.ReadOnly
		err = c.backend.tenant.interpret(ctx, func() error {
			reply, err = s.Run(args[1:1+keys], args[1+keys:], t.call)
			return err
		})
		return reply, err
	})
}
