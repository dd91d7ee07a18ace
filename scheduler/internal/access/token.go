package access

import (
	"slices"
	"strings"

	"farm/internal/base/wire"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// TokenList contains the tokens. It writes each change to the record T/<id>.
type TokenList struct {
	rec        record.Records
	byID       map[string]*record.Token
	byKey      map[record.Fingerprint]*record.Token
	handOvers  handOvers
	nextExpiry int64 // log time at which the next token expires, or 0

	limited        []*record.Token // worker tokens with patterns, sorted by ID
	limitedChanged bool            // limited has changed since the last UpdateBars
	lastSet        tokenSet        // argument of the last call of bars
	lastBars       []string        // its result
}

// Get returns the token with an ID, even if it has expired, or nil.
func (l *TokenList) Get(id string) *record.Token { return l.byID[id] }

// WithKey returns the token that has a key, or nil.
func (l *TokenList) WithKey(key record.Fingerprint) *record.Token { return l.byKey[key] }

// All returns the tokens, sorted by ID.
func (l *TokenList) All() []*record.Token { return l.Where(func(*record.Token) bool { return true }) }

// Where returns the tokens for which keep returns true, sorted by ID.
func (l *TokenList) Where(keep func(*record.Token) bool) (out []*record.Token) {
	for _, t := range l.byID { // sorted below
		if keep(t) {
			out = append(out, t)
		}
	}
	slices.SortFunc(out, func(a, b *record.Token) int { return strings.Compare(a.ID, b.ID) })
	return out
}

// ValidToken returns the token with an ID. The code is Denied if the token was revoked or has
// expired. The key of a node counts as a token with all rights.
func (a *Control) ValidToken(id string, now int64) (*record.Token, record.Result) {
	t := a.Tokens.byID[id]
	if node, ok := strings.CutPrefix(id, record.NodePrefix); ok && a.trust.HasNode(node) {
		t = &record.Token{ID: id, Grant: AdminGrant(node, record.Fingerprint{})}
	}
	switch {
	case t == nil:
		return nil, record.Refuse(record.Denied, "token %s was revoked", id)
	case t.Expired(now):
		return nil, record.Refuse(record.Denied, "token %s has expired", id)
	}
	return t, record.Result{Code: record.OK}
}

// AdminGrant returns the settings of a token that has all rights.
func AdminGrant(name string, key record.Fingerprint) record.Grant {
	all := []string{"*"}
	return record.Grant{Name: name, Key: key, Role: record.RoleAdmin, Namespaces: all, Queues: all, Handlers: all}
}

// CreateToken creates a token, and removes the outdated ones.
func (a *Control) CreateToken(c *record.CreateToken, outdated []*record.Token, at record.Moment) record.Result {
	if c.Role == record.RoleWorker && at.Level < since.WorkerMachines { // older nodes do not know the role, and answer Invalid too
		return record.Refuse(record.Invalid, "the role worker needs feature level %d, but the farm has level %d: upgrade all nodes", since.WorkerMachines, at.Level)
	}
	if c.Role == record.RoleCall && at.Level < since.FinalAnswers {
		return record.Refuse(record.Invalid, "the role call needs feature level %d, but the farm has level %d: upgrade all nodes", since.FinalAnswers, at.Level)
	}
	if len(c.Allow) > 0 && at.Level < since.StatedKinds {
		return record.Refuse(record.Invalid, "an allowance needs feature level %d, but the farm has level %d: upgrade all nodes", since.StatedKinds, at.Level)
	}
	if r := c.Check(at.Level); r.Code != record.OK {
		return r
	}
	id := record.TokenID(c.Name, c.Key)
	switch old := a.Tokens.byKey[c.Key]; {
	case a.trust.Stage < record.StageTokens:
		return refuseOpen()
	case c.Lifetime < 0 || c.Lifetime > record.MaxTokenLifetime:
		return record.Refuse(record.Invalid, "the lifetime of a token must be between 0 and 100 years")
	case old != nil && old.ID == id:
		return record.Result{Code: record.Duplicate}
	// A token whose work was handed over has another owner, and its ID must not return.
	case old != nil || a.Tokens.byID[id] != nil || a.Tokens.OwnerOf(id) != id || a.trust.Member(c.Key) != nil:
		return record.Refuse(record.Conflict, "the key or the ID of token %s is in use: create the token again", id)
	case len(a.Tokens.byID)-len(outdated) >= record.MaxTokens:
		return record.Refuse(record.Limit, "there are %d tokens, which is the limit", record.MaxTokens)
	case c.LimitsWorkers() && len(a.Tokens.limited) >= MaxLimitedWorkerTokens:
		return record.Refuse(record.Limit, "%d tokens with the role worker have patterns, which is the limit: remove one, also if it has expired", MaxLimitedWorkerTokens)
	}
	for _, t := range outdated {
		a.Tokens.remove(t)
	}
	t := &record.Token{ID: id, Grant: c.Grant, Created: at.Now, By: a.Actor, Generation: a.trust.Generation}
	if c.Lifetime > 0 {
		t.Expires = at.Now + c.Lifetime
	}
	a.Tokens.Put(t)
	a.Tokens.findNextExpiry(at.Now)
	a.tokensChanged = true
	a.Audit(at, AdminEvents, "token.create", id, t.Describe())
	return record.Result{Code: record.OK}
}

// RemoveToken revokes a token.
func (a *Control) RemoveToken(c *record.RemoveToken, at record.Moment) record.Result {
	t := a.Tokens.byID[c.ID]
	switch {
	case t == nil:
		return record.Refuse(record.NotFound, "there is no token %s", c.ID)
	case c.ID == a.Actor:
		return record.Refuse(record.Conflict, "token %s cannot remove itself: use another token with the role admin", c.ID)
	}
	a.Tokens.remove(t)
	a.Tokens.findNextExpiry(at.Now)
	a.tokensChanged = true
	a.Audit(at, AdminEvents, "token.remove", t.ID, "")
	return record.Result{Code: record.OK}
}

// A worker machine belongs to its token, so it cannot change to a newer one without losing its
// attempts. A client that starts workers therefore gives them a token with a short life, and renews
// that token for as long as it runs.

// RenewToken applies a RenewToken. It accepts an expired token, because the creator's machine may
// have slept. Only that case enters the audit log, which regular renewals would fill.
func (a *Control) RenewToken(c *record.RenewToken, at record.Moment) record.Result {
	t := a.Tokens.byID[c.ID]
	switch {
	case at.Level < since.RenewedTokens:
		return record.Refuse(record.Invalid, "renewing a token needs feature level %d: upgrade all nodes", since.RenewedTokens)
	case t == nil:
		return record.Refuse(record.NotFound, "there is no token %s", c.ID)
	case t.By != a.Actor:
		return record.Refuse(record.Conflict, "only the token that has created token %s can renew it", c.ID)
	case !t.Renewable(at.Now):
		return record.Refuse(record.Conflict, "token %s cannot be renewed: it must have the role worker, and expire within 5 minutes", c.ID)
	}
	if t.Expired(at.Now) {
		a.Audit(at, AdminEvents, "token.renew", t.ID, "it had expired")
	}
	renewed := *t
	renewed.Expires = at.Now + record.RenewedLifetime
	a.Tokens.Put(&renewed)
	a.Tokens.findNextExpiry(at.Now)
	a.tokensChanged = true
	return record.Result{Code: record.OK}
}

// TakeTokensChanged reports whether a token was created, renewed or removed since the last call.
func (a *Control) TakeTokensChanged() (changed bool) {
	changed, a.tokensChanged = a.tokensChanged, false
	return changed
}

// NextExpiry returns the log time at which the next token expires, or 0. The leader advances the
// clock at that time, so that all nodes see the token expire, whatever their own clocks show.
func (l *TokenList) NextExpiry() int64 { return l.nextExpiry }

// Advance reports whether a token has expired since the last call.
func (l *TokenList) Advance(now int64) (hasExpired bool) {
	if l.nextExpiry == 0 || l.nextExpiry > now {
		return false
	}
	l.findNextExpiry(now)
	return true
}

func (l *TokenList) findNextExpiry(now int64) {
	l.nextExpiry = 0
	for _, t := range l.Where(func(t *record.Token) bool { return t.Expires > now }) {
		if l.nextExpiry == 0 || t.Expires < l.nextExpiry {
			l.nextExpiry = t.Expires
		}
	}
}

// tokenPrefix begins the key of the record of a token.
const tokenPrefix = "T/"

// allowedVersion is the format of the record of a token with Grant.Allow.
const allowedVersion = 2

// Put adds or replaces a token, and stores it.
func (l *TokenList) Put(t *record.Token) {
	l.index(t)
	b := t.Grant.Append(wire.AppendString([]byte{record.RecordVersion}, t.ID))
	b = wire.AppendInt(wire.AppendInt(b, t.Created), t.Expires)
	b = wire.AppendUint(wire.AppendString(b, t.By), t.Generation)
	b = wire.AppendBool(b, t.Used)
	if len(t.Allow) > 0 {
		b = record.AppendStrings(b, t.Allow)
		b[0] = allowedVersion
	}
	l.rec.Put(tokenPrefix+t.ID, b)
}

func (l *TokenList) remove(t *record.Token) {
	delete(l.byID, t.ID)
	delete(l.byKey, t.Key)
	l.rec.Delete(tokenPrefix + t.ID)
	l.findLimited(t)
}

// index makes a token available in memory.
func (l *TokenList) index(t *record.Token) {
	t.Predecessors = l.handOvers.predecessors[t.ID]
	l.byID[t.ID], l.byKey[t.Key] = t, t
	l.findLimited(t)
}

// findLimited updates limited after a token was added or removed.
func (l *TokenList) findLimited(changed *record.Token) {
	if changed.LimitsWorkers() {
		l.limited, l.limitedChanged = l.Where(func(t *record.Token) bool { return t.LimitsWorkers() }), true
		l.lastSet, l.lastBars = 0, nil
	}
}

// Load reads the hand-overs and the tokens.
func (l *TokenList) Load(now int64) error {
	if err := record.LoadEach(l.rec, SuccessorPrefix, l.handOvers.load); err != nil {
		return err
	}
	err := record.LoadEach(l.rec, tokenPrefix, l.load)
	l.findNextExpiry(now)
	return err
}

func (l *TokenList) load(b []byte) error {
	r := wire.NewReader(b)
	v := r.Byte()
	if v != record.RecordVersion && v != allowedVersion {
		return &record.VersionError{What: "token record", Got: v, Want: allowedVersion}
	}
	t := &record.Token{ID: r.String(), Grant: record.ReadGrant(r), Created: r.Int(), Expires: r.Int(), By: r.String(), Generation: r.Uint(), Used: r.Bool()}
	if v == allowedVersion {
		t.Allow = record.ReadStrings(r)
	}
	l.index(t)
	return r.Done()
}
