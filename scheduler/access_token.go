package scheduler

import (
	"fmt"
	"slices"
	"strings"

	"farm/internal/base/wire"
	"farm/internal/work/kinds"
	"farm/internal/work/names"
)

// Limits of tokens.
const (
	MaxTokens        = 10_000
	MaxTokenName     = 32 // bytes
	MaxPatterns      = 32 // patterns of each kind in one token
	MaxTokenLifetime = 100 * 366 * 24 * 3600 * second
	// ExpiredTokenRetention is the time for which an expired token stays at least, so that its
	// users learn why the farm refuses them.
	ExpiredTokenRetention = 30 * 24 * 3600 * second
)

// Fingerprint is the SHA-256 hash of a public key.
type Fingerprint = [32]byte

func readFingerprint(r *wire.Reader) Fingerprint { return Fingerprint(r.Fixed(len(Fingerprint{}))) }

// Token contains the rights of the client that has a certain key. The state never changes a Token,
// so callers may keep it.
type Token struct {
	ID string // see TokenID
	Grant
	Created    int64  // log time
	Expires    int64  // log time; 0: never
	By         string // token that created this one
	Generation uint64 // generation of the authority that the bearer trusts, see Trust
	Used       bool   // a node has joined with it

	predecessors []string // revoked tokens whose work it has inherited, see handOvers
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
	// Allow has the sorted names of the kinds of work that the token may start although they need an
	// allowance. It needs the level StatedKinds.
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
	if len(c.Allow) == 0 {
		return wire.AppendInt(c.Grant.append(append(b, cmdCreateToken)), c.Lifetime)
	}
	return appendStrings(wire.AppendInt(c.Grant.append(append(b, cmdCreateAllowed)), c.Lifetime), c.Allow)
}

// AppendTo implements Command.
func (c *RemoveToken) AppendTo(b []byte) []byte {
	return wire.AppendString(append(b, cmdRemoveToken), c.ID)
}

func (g *Grant) append(b []byte) []byte {
	b = append(wire.AppendString(b, g.Name), g.Key[:]...)
	b = wire.AppendString(b, string(g.Role))
	b = appendStrings(appendStrings(appendStrings(b, g.Namespaces), g.Queues), g.Handlers)
	return wire.AppendBool(b, g.Once)
}

func readGrant(r *wire.Reader) Grant {
	return Grant{r.String(), readFingerprint(r), Role(r.String()), readStrings(r), readStrings(r), readStrings(r), r.Bool(), nil}
}

// adminGrant returns the settings of a token that has all rights.
func adminGrant(name string, key Fingerprint) Grant {
	all := []string{"*"}
	return Grant{Name: name, Key: key, Role: RoleAdmin, Namespaces: all, Queues: all, Handlers: all}
}

// check checks the settings without the state.
func (g *Grant) check(level uint64) Result {
	switch {
	case !ValidName(g.Name) || len(g.Name) > MaxTokenName:
		return refuse(Invalid, "%.100q is not a valid name of a token: use 1 to %d letters, digits, '.', '_' and '-'", g.Name, MaxTokenName)
	case g.Role.rights() == 0:
		return refuse(Invalid, "there is no role %.100q: use read, run, work, admin or node", g.Role)
	case g.Once && g.Role != RoleNode:
		return refuse(Invalid, "only a token for nodes can be limited to one use")
	case g.Role == RoleNode && len(g.Namespaces)+len(g.Queues)+len(g.Handlers) > 0:
		return refuse(Invalid, "a token for nodes cannot have patterns, because each node has all data")
	case g.Role == RoleWork && !matchesAll(g.Queues), g.Role == RoleWork && len(g.Namespaces) > 0 && level < WorkNamespaces:
		return refuse(Invalid, "a token with the role work can only have patterns of handlers, because a worker serves its handlers in all queues")
	case g.Role == RoleWorker && len(g.Namespaces) == 0:
		return refuse(Invalid, "a token with the role worker needs a pattern of namespaces")
	case max(len(g.Namespaces), len(g.Queues), len(g.Handlers)) > MaxPatterns:
		return refuse(Limit, "a token can have at most %d patterns of each kind", MaxPatterns)
	}
	for i, name := range g.Allow {
		switch {
		case g.Role.rights()&(MayRun|MayWork) == 0:
			return refuse(Invalid, "a token with the role %s starts no work, so it cannot have an allowance", g.Role)
		case kinds.Of(name, "").Right != kinds.ByAllowance || i > 0 && g.Allow[i-1] >= name:
			return refuse(Invalid, "a token cannot have an allowance for %.64q: use command and program, sorted, each once", name)
		}
	}
	for _, p := range slices.Concat(g.Namespaces, g.Queues, g.Handlers) {
		if !ValidName(strings.ReplaceAll(p, "*", "x")) {
			return refuse(Invalid, "%.200q is not a valid pattern: use a name, with '*' for any text", p)
		}
	}
	return Result{Code: OK}
}

// tokenList contains the tokens. It writes each change to the record T/<id>.
type tokenList struct {
	rec        Records
	byID       map[string]*Token
	byKey      map[Fingerprint]*Token
	handOvers  handOvers
	nextExpiry int64 // log time at which the next token expires, or 0

	limited        []*Token // those that limit their workers, by ID; see worker_machine.go
	limitedChanged bool     // workers and tasks do not have the bars of limited yet
	lastSet        tokenSet // argument of the last call of bars
	lastBars       []string // its result
}

// index makes a token available in memory.
func (l *tokenList) index(t *Token) {
	t.predecessors = l.handOvers.predecessors[t.ID]
	l.byID[t.ID], l.byKey[t.Key] = t, t
	l.findLimited(t)
}

// findLimited updates limited after a token was added or removed.
func (l *tokenList) findLimited(changed *Token) {
	if changed.limitsWorkers() {
		l.limited, l.limitedChanged = l.where(func(t *Token) bool { return t.limitsWorkers() }), true
		l.lastSet, l.lastBars = 0, nil
	}
}

// findNextExpiry updates nextExpiry. The leader advances the clock at that time, so that all nodes
// see the token expire, whatever their own clocks show.
func (l *tokenList) findNextExpiry(now int64) {
	l.nextExpiry = 0
	for _, t := range l.where(func(t *Token) bool { return t.Expires > now }) {
		if l.nextExpiry == 0 || t.Expires < l.nextExpiry {
			l.nextExpiry = t.Expires
		}
	}
}

// allowedVersion is the format of the record of a token with Grant.Allow.
const allowedVersion = 2

func (l *tokenList) load(b []byte) error {
	r := wire.NewReader(b)
	v := r.Byte()
	if v != recordVersion && v != allowedVersion {
		return &VersionError{"token record", v, allowedVersion}
	}
	t := &Token{ID: r.String(), Grant: readGrant(r), Created: r.Int(), Expires: r.Int(), By: r.String(), Generation: r.Uint(), Used: r.Bool()}
	if v == allowedVersion {
		t.Allow = readStrings(r)
	}
	l.index(t)
	return r.Done()
}

func (l *tokenList) put(t *Token) {
	l.index(t)
	b := t.Grant.append(wire.AppendString([]byte{recordVersion}, t.ID))
	b = wire.AppendInt(wire.AppendInt(b, t.Created), t.Expires)
	b = wire.AppendUint(wire.AppendString(b, t.By), t.Generation)
	b = wire.AppendBool(b, t.Used)
	if len(t.Allow) > 0 {
		b = appendStrings(b, t.Allow)
		b[0] = allowedVersion
	}
	l.rec.Put("T/"+t.ID, b)
}

func (l *tokenList) remove(t *Token) {
	delete(l.byID, t.ID)
	delete(l.byKey, t.Key)
	l.rec.Delete("T/" + t.ID)
	l.findLimited(t)
}

// all returns the tokens, sorted by ID.
func (l *tokenList) all() []*Token { return l.where(func(*Token) bool { return true }) }

// where returns the tokens for which keep returns true, sorted by ID.
func (l *tokenList) where(keep func(*Token) bool) (out []*Token) {
	for _, t := range l.byID { // sorted below
		if keep(t) {
			out = append(out, t)
		}
	}
	slices.SortFunc(out, func(a, b *Token) int { return strings.Compare(a.ID, b.ID) })
	return out
}

// createToken creates a token, and removes the outdated ones.
func (a *accessControl) createToken(c *CreateToken, outdated []*Token, at moment) Result {
	if c.Role == RoleWorker && at.level < WorkerMachines { // older nodes do not know the role, and answer Invalid too
		return refuse(Invalid, "the role worker needs feature level %d, but the farm has level %d: upgrade all nodes", WorkerMachines, at.level)
	}
	if c.Role == RoleCall && at.level < finalAnswers {
		return refuse(Invalid, "the role call needs feature level %d, but the farm has level %d: upgrade all nodes", finalAnswers, at.level)
	}
	if len(c.Allow) > 0 && at.level < StatedKinds {
		return refuse(Invalid, "an allowance needs feature level %d, but the farm has level %d: upgrade all nodes", StatedKinds, at.level)
	}
	if r := c.check(at.level); r.Code != OK {
		return r
	}
	id := TokenID(c.Name, c.Key)
	switch old := a.tokens.byKey[c.Key]; {
	case a.trust.Stage < StageTokens:
		return refuseOpen()
	case c.Lifetime < 0 || c.Lifetime > MaxTokenLifetime:
		return refuse(Invalid, "the lifetime of a token must be between 0 and 100 years")
	case old != nil && old.ID == id:
		return Result{Code: Duplicate}
	case old != nil || a.tokens.byID[id] != nil || a.tokens.ownerOf(id) != id || a.trust.Member(c.Key) != nil:
		return refuse(Conflict, "the key or the ID of token %s is in use: create the token again", id)
	case len(a.tokens.byID)-len(outdated) >= MaxTokens:
		return refuse(Limit, "there are %d tokens, which is the limit", MaxTokens)
	case c.limitsWorkers() && len(a.tokens.limited) >= maxLimitedWorkerTokens:
		return refuse(Limit, "%d tokens with the role worker have patterns, which is the limit: remove one, also if it has expired", maxLimitedWorkerTokens)
	}
	for _, t := range outdated {
		a.tokens.remove(t)
	}
	t := &Token{ID: id, Grant: c.Grant, Created: at.now, By: a.actor, Generation: a.trust.Generation}
	if c.Lifetime > 0 {
		t.Expires = at.now + c.Lifetime
	}
	a.tokens.put(t)
	a.tokens.findNextExpiry(at.now)
	a.tokensChanged = true
	a.audit(at, adminEvents, "token.create", id, t.describe())
	return Result{Code: OK}
}

// Token returns the token with an ID, even if it has expired, or nil.
func (s *State) Token(id string) *Token { return s.access.token(id) }

func (a *accessControl) token(id string) *Token { return a.tokens.byID[id] }

func (a *accessControl) removeToken(c *RemoveToken, at moment) Result {
	t := a.tokens.byID[c.ID]
	switch {
	case t == nil:
		return refuse(NotFound, "there is no token %s", c.ID)
	case c.ID == a.actor:
		return refuse(Conflict, "token %s cannot remove itself: use another token with the role admin", c.ID)
	}
	a.tokens.remove(t)
	a.tokens.findNextExpiry(at.now)
	a.tokensChanged = true
	a.audit(at, adminEvents, "token.remove", t.ID, "")
	return Result{Code: OK}
}

// describe returns the role, the allowances and the patterns in words.
func (g *Grant) describe() string {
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

// Tokens returns all tokens, sorted by ID.
func (s *State) Tokens() []*Token { return s.access.tokens.all() }

// TokenWithKey returns the token that has a key, or nil.
func (s *State) TokenWithKey(key Fingerprint) *Token { return s.access.tokens.byKey[key] }

// NodePrefix begins the token ID of a client call that was made with the key of a node. The ID of the
// node follows. Such a client call has all rights.
const NodePrefix = "node:"

// ValidToken returns the token with an ID. The code is Denied if the token was revoked or has
// expired.
func (s *State) ValidToken(id string) (*Token, Result) {
	return s.access.validToken(id, s.Clock)
}

func (a *accessControl) validToken(id string, now int64) (*Token, Result) {
	t := a.tokens.byID[id]
	if node, ok := strings.CutPrefix(id, NodePrefix); ok && a.trust.HasNode(node) {
		t = &Token{ID: id, Grant: adminGrant(node, Fingerprint{})}
	}
	switch {
	case t == nil:
		return nil, refuse(Denied, "token %s was revoked", id)
	case t.Expired(now):
		return nil, refuse(Denied, "token %s has expired", id)
	}
	return t, Result{Code: OK}
}

// ownedVersion is the format of a task, job, schedule or queue that a token has requested. The ID
// of the token follows, and then a record of any other format.
const ownedVersion = 32

// appendOwner begins a record with the token that has requested it, if there is one.
func appendOwner(b []byte, by string) []byte {
	if by == "" {
		return b
	}
	return wire.AppendString(append(b, ownedVersion), by)
}

// readOwner reads the result of appendOwner, and the format of the record that follows.
func readOwner(r *wire.Reader) (by string, format byte) {
	format = r.Byte()
	if format != ownedVersion {
		return "", format
	}
	return r.String(), r.Byte()
}
