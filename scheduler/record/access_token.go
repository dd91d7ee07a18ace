package record

import (
	"fmt"
	"slices"
	"strings"

	"farm/internal/base/wire"
	"farm/internal/work/kinds"
	"farm/internal/work/names"
	"farm/scheduler/since"
)

// This file has the record of a token, the commands that create, renew and revoke tokens, and [As],
// which wraps each command that a token has requested. The file access.go decides what a token may
// do.

// Limits of tokens.
const (
	MaxTokens        = 10_000
	MaxTokenName     = 32 // bytes
	MaxPatterns      = 32 // patterns of each kind in one token
	MaxTokenLifetime = 100 * 366 * 24 * 3600 * Second
	// ExpiredTokenRetention is the time for which an expired token stays at least, so that its
	// users learn why the farm refuses them.
	ExpiredTokenRetention = 30 * 24 * 3600 * Second
)

// Fingerprint is the SHA-256 hash of a public key.
type Fingerprint = [32]byte

func readFingerprint(r *wire.Reader) Fingerprint { return Fingerprint(r.Fixed(len(Fingerprint{}))) }

// Token contains the rights of the client that has a certain key. The state never changes a Token,
// so callers may keep it.
type Token struct {
	ID string // the name, and the beginning of the key's fingerprint, as TokenID returns it
	Grant
	Created    int64  // log time
	Expires    int64  // log time; 0: never
	By         string // token that created this one
	Generation uint64 // generation of the authority that the bearer trusts
	Used       bool   // a node has joined with it

	Predecessors []string // revoked tokens whose work it has inherited, the oldest first
}

// Grant contains the settings of a token.
type Grant struct {
	Name string
	Key  Fingerprint
	Role Role
	// The token applies to the names that match one of these patterns. In a pattern, '*' stands
	// for any text. With RoleCall, Handlers has the patterns of methods.
	Namespaces, Queues, Handlers []string
	Once                         bool // only one node can join with it
	// Allow has the token's allowances: the sorted names of the kinds of work, "command" and
	// "program", that a token may start only with such a permission. It needs the level
	// StatedKinds.
	Allow []string
}

// TokenID returns the public ID of a token, such as "alice.3f9a12c4".
func TokenID(name string, key Fingerprint) string { return names.TokenID(name, key) }

// CreateToken creates a token.
type CreateToken struct {
	Grant
	Lifetime int64 // nanoseconds; 0: the token never expires
}

// RemoveToken revokes a token.
type RemoveToken struct{ ID string }

// AppendTo implements Command.
func (c *CreateToken) AppendTo(b []byte) []byte {
	cmdType := byte(cmdCreateToken)
	if len(c.Allow) > 0 {
		cmdType = cmdCreateTokenAllow
	}
	b = c.Grant.Append(append(b, cmdType))
	b = wire.AppendInt(b, c.Lifetime)
	if len(c.Allow) > 0 {
		b = AppendStrings(b, c.Allow)
	}
	return b
}

// AppendTo implements Command.
func (c *RemoveToken) AppendTo(b []byte) []byte {
	return wire.AppendString(append(b, cmdRemoveToken), c.ID)
}

// Append appends the encoding of the settings, without Allow.
func (g *Grant) Append(b []byte) []byte {
	b = append(wire.AppendString(b, g.Name), g.Key[:]...)
	b = wire.AppendString(b, string(g.Role))
	b = AppendStrings(b, g.Namespaces)
	b = AppendStrings(b, g.Queues)
	b = AppendStrings(b, g.Handlers)
	return wire.AppendBool(b, g.Once)
}

// ReadGrant reads the result of Grant.Append.
func ReadGrant(r *wire.Reader) Grant {
	return Grant{Name: r.String(), Key: readFingerprint(r), Role: Role(r.String()),
		Namespaces: ReadStrings(r), Queues: ReadStrings(r), Handlers: ReadStrings(r), Once: r.Bool()}
}

// Check checks the settings without the state.
func (g *Grant) Check(level uint64) Result {
	switch {
	case !ValidName(g.Name) || len(g.Name) > MaxTokenName:
		return Refuse(Invalid, "%.100q is not a valid name of a token: use 1 to %d letters, digits, '.', '_' and '-'", g.Name, MaxTokenName)
	case g.Role.rights() == 0:
		return Refuse(Invalid, "there is no role %.100q: use read, run, work, admin or node", g.Role)
	case g.Once && g.Role != RoleNode:
		return Refuse(Invalid, "only a token for nodes can be limited to one use")
	case g.Role == RoleNode && len(g.Namespaces)+len(g.Queues)+len(g.Handlers) > 0:
		return Refuse(Invalid, "a token for nodes cannot have patterns, because each node has all data")
	case g.Role == RoleWork && !MatchesAll(g.Queues), g.Role == RoleWork && len(g.Namespaces) > 0 && level < since.WorkNamespaces:
		return Refuse(Invalid, "a token with the role work can only have patterns of handlers, because a worker serves its handlers in all queues")
	case g.Role == RoleWorker && len(g.Namespaces) == 0:
		return Refuse(Invalid, "a token with the role worker needs a pattern of namespaces")
	case max(len(g.Namespaces), len(g.Queues), len(g.Handlers)) > MaxPatterns:
		return Refuse(Limit, "a token can have at most %d patterns of each kind", MaxPatterns)
	}
	for i, name := range g.Allow {
		needsAllowance := kinds.Of(name, "").Right == kinds.ByAllowance
		isInOrder := i == 0 || g.Allow[i-1] < name
		switch {
		case g.Role.rights()&(MayRun|MayWork) == 0:
			return Refuse(Invalid, "a token with the role %s starts no work, so it cannot have an allowance", g.Role)
		case !needsAllowance || !isInOrder:
			return Refuse(Invalid, "a token cannot have an allowance for %.64q: use command and program, sorted, each once", name)
		}
	}
	for _, pattern := range slices.Concat(g.Namespaces, g.Queues, g.Handlers) {
		if !isValidPattern(pattern) {
			return Refuse(Invalid, "%.200q is not a valid pattern: use a name, with '*' for any text", pattern)
		}
	}
	return Result{Code: OK}
}

// isValidPattern reports whether a pattern is a valid name if a letter stands in for each star.
func isValidPattern(pattern string) bool { return ValidName(strings.ReplaceAll(pattern, "*", "x")) }

// Describe returns the role, the allowances and the patterns in words.
func (g *Grant) Describe() string {
	role := string(g.Role)
	for _, name := range g.Allow {
		role += ", allows " + kinds.Name(name).Plural()
	}
	if g.Role == RoleCall {
		return fmt.Sprintf("role call, namespaces %v, queues %v, methods %v", g.Namespaces, g.Queues, g.Handlers)
	}
	if g.Role == RoleNode || g.Unrestricted() {
		return "role " + role
	}
	return fmt.Sprintf("role %s, namespaces %v, queues %v, handlers %v", role, g.Namespaces, g.Queues, g.Handlers)
}

// Expired reports whether the token has expired at a log time.
func (t *Token) Expired(now int64) bool { return t.Expires != 0 && now >= t.Expires }

// NodePrefix begins the token ID of a client call that was made with the key of a node. The ID of
// the node follows. Such a client call has all rights.
const NodePrefix = "node:"

// RenewedLifetime is the time for which a token is valid after a renewal.
const RenewedLifetime = 5 * 60 * Second

// RenewToken extends the life of a short-lived token, so that it expires RenewedLifetime from now.
// It needs the level RenewedTokens.
type RenewToken struct{ ID string }

// AppendTo implements Command.
func (c *RenewToken) AppendTo(b []byte) []byte {
	return wire.AppendString(append(b, cmdRenewToken), c.ID)
}

// Renewable reports whether the creator of a token can renew it at a log time. That needs the token
// of a worker machine that expires within RenewedLifetime.
func (t *Token) Renewable(now int64) bool {
	return t.Role == RoleWorker && t.Expires != 0 && t.Expires <= now+RenewedLifetime
}

// LimitsWorkers reports whether the workers of the token get only some of the tasks.
func (g *Grant) LimitsWorkers() bool { return g.Role == RoleWorker && !g.Unrestricted() }

// Admits reports whether the workers of a token with patterns may receive the data of a task.
// Unlike coversNames, it formats no refusal, because it runs for each task and token.
func (t *Token) Admits(task *Task) bool {
	if task.Kind == Run && !MatchesAny(t.Queues, task.Options.QueueName()) {
		return false
	}
	if task.Namespace != "" && !MatchesAny(t.Namespaces, task.Namespace) {
		return false
	}
	for _, im := range task.Options.Imports() {
		if !MatchesAny(t.Namespaces, im.Name) {
			return false
		}
	}
	if task.Options != nil && kinds.HasHandlers(task.Options.Needs) { // the task calls a handler
		return t.CoversHandlers(task.Options.Needs).Code == OK
	}
	// A task without any namespace has only its queue for a pattern to match. So the token must be
	// limited to some queues, or apply to all namespaces.
	return task.Namespace != "" || task.IsTransaction() || MatchesAll(t.Namespaces) || !MatchesAll(t.Queues)
}

// Barred returns the tokens whose workers must not get the task, because the task receives results
// that these tokens may not see. The list can also have the entry EarlyWorkers.
func (t *Task) Barred() []string {
	if t.Options == nil || t.Options.Sharing == nil {
		return nil
	}
	return t.Options.Sharing.Barred
}

// EarlyWorkers can stand in Sharing.Barred, the list of the tokens whose workers must not get a
// task. No token has this ID. It keeps the task from the workers of releases without the level
// LargeVariables.
const EarlyWorkers = "(early workers)"

// As is a command that the bearer of a token has requested.
type As struct {
	Token   string // ID of the token
	Command Command
}

// WithToken returns a command as the client call of a token. If token is empty, it returns c.
func WithToken(token string, c Command) Command {
	if token == "" {
		return c
	}
	return &As{token, c}
}

// WithoutToken returns the command inside an As, or c itself.
func WithoutToken(c Command) Command {
	if as, ok := c.(*As); ok {
		return as.Command
	}
	return c
}

// AppendTo implements Command.
func (c *As) AppendTo(b []byte) []byte {
	b = append(b, CmdAs)
	b = wire.AppendString(b, c.Token)
	return c.Command.AppendTo(b)
}

func readAs(r *wire.Reader) (Command, error) {
	token, cmdType := r.String(), r.Byte()
	if token == "" || cmdType == CmdAs {
		return nil, wire.ErrCorrupt
	}
	c, err := decodeExtensible(r, cmdType)
	if err != nil {
		return nil, err
	}
	return &As{token, c}, nil
}
