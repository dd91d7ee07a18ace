package access

import (
	"slices"
	"strings"

	"farm/internal/base/wire"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// TokenList contains the tokens, each of which gives the client with one key a role and patterns of
// names. It writes each change to the record T/<id>.
type TokenList struct {
	rec        record.Records
	byID       map[string]*record.Token
	byKey      map[record.Fingerprint]*record.Token
	handOvers  handOvers
	nextExpiry int64 // log time at which the next token expires, or 0

	// A limited token has the role "worker" and patterns. A bar is a need that keeps a task away
	// from the workers of such a token. See worker.go.
	limited        []*record.Token // sorted by ID
	limitedChanged bool            // since the last UpdateBars
	lastSet        tokenSet        // argument of the last call of bars
	lastBars       []string        // its cached result
}

// Get returns the token with an ID, even if it has expired, or nil.
func (l *TokenList) Get(id string) *record.Token { return l.byID[id] }

// WithKey returns the token that has a key, or nil.
func (l *TokenList) WithKey(key record.Fingerprint) *record.Token { return l.byKey[key] }

// All returns the tokens, sorted by ID.
func (l *TokenList) All() []*record.Token { return l.Where(func(*record.Token) bool { return true }) }

// Where returns the tokens for which keep returns true, sorted by ID.
func (l *TokenList) Where(keep func(*record.Token) bool) (tokens []*record.Token) {
	for _, token := range l.byID { // sorted below
		if keep(token) {
			tokens = append(tokens, token)
		}
	}
	slices.SortFunc(tokens, func(a, b *record.Token) int { return strings.Compare(a.ID, b.ID) })
	return tokens
}

// ValidToken returns the token with an ID. The code is Denied if the token was revoked or has
// expired. The key of a node counts as a token with all rights.
func (c *Control) ValidToken(id string, now int64) (*record.Token, record.Result) {
	token := c.Tokens.byID[id]
	if node, ok := strings.CutPrefix(id, record.NodePrefix); ok && c.trust.HasNode(node) {
		token = &record.Token{ID: id, Grant: AdminGrant(node, record.Fingerprint{})}
	}
	switch {
	case token == nil:
		return nil, record.Refuse(record.Denied, "token %s was revoked", id)
	case token.Expired(now):
		return nil, record.Refuse(record.Denied, "token %s has expired", id)
	}
	return token, record.Result{Code: record.OK}
}

// AdminGrant returns the settings of a token that has all rights.
func AdminGrant(name string, key record.Fingerprint) record.Grant {
	all := []string{"*"}
	return record.Grant{Name: name, Key: key, Role: record.RoleAdmin, Namespaces: all, Queues: all, Handlers: all}
}

// CreateToken creates a token. If that succeeds, it also removes the outdated tokens, which have
// expired long ago and whose rights no work needs.
func (c *Control) CreateToken(cmd *record.CreateToken, outdated []*record.Token, at record.Moment) record.Result {
	if r := levelAllowsGrant(&cmd.Grant, at.Level); r.Code != record.OK {
		return r
	}
	if r := cmd.Check(at.Level); r.Code != record.OK {
		return r
	}
	id := record.TokenID(cmd.Name, cmd.Key)
	withSameKey := c.Tokens.byKey[cmd.Key]
	isKeyTaken := withSameKey != nil || c.trust.Member(cmd.Key) != nil
	// The ID of a token that was handed over stays taken, because its work has another owner.
	isIDTaken := c.Tokens.byID[id] != nil || c.Tokens.OwnerOf(id) != id
	switch {
	case c.trust.Stage < record.StageTokens:
		return refuseOpen()
	case cmd.Lifetime < 0 || cmd.Lifetime > record.MaxTokenLifetime:
		return record.Refuse(record.Invalid, "the lifetime of a token must be between 0 and 100 years")
	case withSameKey != nil && withSameKey.ID == id:
		return record.Result{Code: record.Duplicate}
	case isKeyTaken || isIDTaken:
		return record.Refuse(record.Conflict, "the key or the ID of token %s is in use: create the token again", id)
	case len(c.Tokens.byID)-len(outdated) >= record.MaxTokens:
		return record.Refuse(record.Limit, "there are %d tokens, which is the limit", record.MaxTokens)
	case cmd.LimitsWorkers() && len(c.Tokens.limited) >= MaxLimitedWorkerTokens:
		return record.Refuse(record.Limit, "%d tokens with the role worker have patterns, which is the limit: remove one, also if it has expired", MaxLimitedWorkerTokens)
	}
	for _, token := range outdated {
		c.Tokens.remove(token)
	}
	token := &record.Token{ID: id, Grant: cmd.Grant, Created: at.Now, By: c.Actor, Generation: c.trust.Generation}
	if cmd.Lifetime > 0 {
		token.Expires = at.Now + cmd.Lifetime
	}
	c.Tokens.Put(token)
	c.Tokens.updateNextExpiry(at.Now)
	c.tokensChanged = true
	c.Audit(at, AdminEvents, "token.create", id, token.Describe())
	return record.Result{Code: record.OK}
}

// levelAllowsGrant checks that the feature level has the role and the allowances of a new token.
// The code is Invalid, as on older nodes, which do not know the role.
func levelAllowsGrant(grant *record.Grant, level uint64) record.Result {
	switch {
	case grant.Role == record.RoleWorker && level < since.WorkerMachines:
		return record.Refuse(record.Invalid, "the role worker needs feature level %d, but the farm has level %d: upgrade all nodes", since.WorkerMachines, level)
	case grant.Role == record.RoleCall && level < since.FinalAnswers:
		return record.Refuse(record.Invalid, "the role call needs feature level %d, but the farm has level %d: upgrade all nodes", since.FinalAnswers, level)
	case len(grant.Allow) > 0 && level < since.StatedKinds:
		return record.Refuse(record.Invalid, "an allowance needs feature level %d, but the farm has level %d: upgrade all nodes", since.StatedKinds, level)
	}
	return record.Result{Code: record.OK}
}

// RemoveToken revokes a token.
func (c *Control) RemoveToken(cmd *record.RemoveToken, at record.Moment) record.Result {
	token := c.Tokens.byID[cmd.ID]
	switch {
	case token == nil:
		return record.Refuse(record.NotFound, "there is no token %s", cmd.ID)
	case cmd.ID == c.Actor:
		return record.Refuse(record.Conflict, "token %s cannot remove itself: use another token with the role admin", cmd.ID)
	}
	c.Tokens.remove(token)
	c.Tokens.updateNextExpiry(at.Now)
	c.tokensChanged = true
	c.Audit(at, AdminEvents, "token.remove", token.ID, "")
	return record.Result{Code: record.OK}
}

// RenewToken lets a worker's token last for another RenewedLifetime. A client that starts workers
// gives them a token with a short life, and renews it for as long as the client runs. The workers
// could not change to a new token without losing their attempts.
//
// RenewToken accepts an expired token, because the creator's machine may have slept. Only that case
// enters the audit log, which regular renewals would fill.
func (c *Control) RenewToken(cmd *record.RenewToken, at record.Moment) record.Result {
	token := c.Tokens.byID[cmd.ID]
	switch {
	case at.Level < since.RenewedTokens:
		return record.Refuse(record.Invalid, "renewing a token needs feature level %d: upgrade all nodes", since.RenewedTokens)
	case token == nil:
		return record.Refuse(record.NotFound, "there is no token %s", cmd.ID)
	case token.By != c.Actor:
		return record.Refuse(record.Conflict, "only the token that has created token %s can renew it", cmd.ID)
	case !token.Renewable(at.Now):
		return record.Refuse(record.Conflict, "token %s cannot be renewed: it must have the role worker, and expire within 5 minutes", cmd.ID)
	}
	if token.Expired(at.Now) {
		c.Audit(at, AdminEvents, "token.renew", token.ID, "it had expired")
	}
	renewed := *token
	renewed.Expires = at.Now + record.RenewedLifetime
	c.Tokens.Put(&renewed)
	c.Tokens.updateNextExpiry(at.Now)
	c.tokensChanged = true
	return record.Result{Code: record.OK}
}

// TakeTokensChanged reports whether a token was created, renewed or removed since the last call.
func (c *Control) TakeTokensChanged() bool {
	changed := c.tokensChanged
	c.tokensChanged = false
	return changed
}

// NextExpiry returns the log time at which the next token expires, or 0. The leader advances the
// clock at that time, so that all nodes see the token expire, whatever their own clocks show.
func (l *TokenList) NextExpiry() int64 { return l.nextExpiry }

// Advance moves NextExpiry beyond the log time now. It reports whether a token has expired since
// the last call.
func (l *TokenList) Advance(now int64) (hasExpired bool) {
	if l.nextExpiry == 0 || l.nextExpiry > now {
		return false
	}
	l.updateNextExpiry(now)
	return true
}

func (l *TokenList) updateNextExpiry(now int64) {
	l.nextExpiry = 0
	for _, token := range l.Where(func(token *record.Token) bool { return token.Expires > now }) {
		if l.nextExpiry == 0 || token.Expires < l.nextExpiry {
			l.nextExpiry = token.Expires
		}
	}
}

// tokenPrefix begins the key of the record of a token.
const tokenPrefix = "T/"

// versionWithAllow replaces record.RecordVersion as the first byte of a token's record if
// Grant.Allow follows the other fields.
const versionWithAllow = 2

// Put adds or replaces a token, and stores it.
func (l *TokenList) Put(token *record.Token) {
	l.index(token)
	b := token.Grant.Append(wire.AppendString([]byte{record.RecordVersion}, token.ID))
	b = wire.AppendInt(wire.AppendInt(b, token.Created), token.Expires)
	b = wire.AppendUint(wire.AppendString(b, token.By), token.Generation)
	b = wire.AppendBool(b, token.Used)
	if len(token.Allow) > 0 {
		b = record.AppendStrings(b, token.Allow)
		b[0] = versionWithAllow
	}
	l.rec.Put(tokenPrefix+token.ID, b)
}

func (l *TokenList) remove(token *record.Token) {
	delete(l.byID, token.ID)
	delete(l.byKey, token.Key)
	l.rec.Delete(tokenPrefix + token.ID)
	l.updateLimited(token)
}

// index makes a token available in memory.
func (l *TokenList) index(token *record.Token) {
	token.Predecessors = l.handOvers.predecessors[token.ID]
	l.byID[token.ID] = token
	l.byKey[token.Key] = token
	l.updateLimited(token)
}

// updateLimited rebuilds the list of limited tokens, if a token that was added or removed is one.
func (l *TokenList) updateLimited(changed *record.Token) {
	if !changed.LimitsWorkers() {
		return
	}
	l.limited = l.Where(func(t *record.Token) bool { return t.LimitsWorkers() })
	l.limitedChanged = true
	l.lastSet, l.lastBars = 0, nil // the bits of a tokenSet now stand for other tokens
}

// Load reads the hand-overs and the tokens.
func (l *TokenList) Load(now int64) error {
	if err := record.LoadEach(l.rec, SuccessorPrefix, l.handOvers.load); err != nil {
		return err
	}
	err := record.LoadEach(l.rec, tokenPrefix, l.load)
	l.updateNextExpiry(now)
	return err
}

func (l *TokenList) load(b []byte) error {
	r := wire.NewReader(b)
	version := r.Byte()
	if version != record.RecordVersion && version != versionWithAllow {
		return &record.VersionError{What: "token record", Got: version, Want: versionWithAllow}
	}
	token := &record.Token{ID: r.String(), Grant: record.ReadGrant(r), Created: r.Int(), Expires: r.Int(), By: r.String(), Generation: r.Uint(), Used: r.Bool()}
	if version == versionWithAllow {
		token.Allow = record.ReadStrings(r)
	}
	l.index(token)
	return r.Done()
}
