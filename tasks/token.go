package tasks

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"farm/internal/api"
	"farm/internal/credential"
)

// Role is the set of rights of a token.
type Role string

// The roles of tokens.
const (
	RoleRead  Role = "read"  // read variables, tasks, jobs, schedules and the status
	RoleRun   Role = "run"   // also submit tasks, and change these objects
	RoleWork  Role = "work"  // serve handlers, and read their tasks
	RoleAdmin Role = "admin" // everything; with patterns, everything except tokens, nodes and the audit log
	RoleNode  Role = "node"  // add a node, which then has all data and all rights
	// RoleWorker can only run "farm worker". Its patterns select the tasks that these workers get.
	RoleWorker Role = "worker"
	// RoleCall can only call deployed methods, and read its own calls. Its Handlers are patterns of
	// methods, such as "Account.Pay". Empty Namespaces or Handlers mean all, and empty Queues mean
	// DefaultQueue.
	RoleCall Role = "call"
)

// Lifetimes of tokens.
const (
	DefaultTokenLifetime               = 90 * 24 * time.Hour
	DefaultJoinLifetime                = 24 * time.Hour // for RoleNode
	NeverExpires         time.Duration = -1
)

// TokenOptions describe a new token. The zero value is a token that can only read.
type TokenOptions struct {
	Name     string        // beginning of the token's ID, up to 32 bytes. Empty: the role
	Role     Role          // empty: RoleRead
	Lifetime time.Duration // 0: the default; negative: NeverExpires
	// Namespaces and Handlers are patterns in which '*' stands for any text. If both are empty, the
	// token applies to all namespaces and handlers, and otherwise only to the listed ones. A token
	// without namespaces cannot run cells. With RoleWork, Namespaces are the ones that handlers can
	// use in Attempt.Tx: empty Namespaces mean none, and empty Handlers mean all. With RoleCall,
	// Handlers are the methods that the token may call.
	Namespaces, Handlers []string
	Queues               []string // patterns of queues. Empty: all
	Once                 bool     // for RoleNode: only one node can join
	// Allow has the kinds of work that need a right of their own: "program" and "command".
	// Administrators without patterns have both anyway. With RoleWork, it is what the token's
	// handlers may submit.
	Allow []string
}

// TokenInfo describes a token without its secret.
type TokenInfo struct {
	ID                           string // public ID, such as "alice.3f9a12c4"
	Name                         string
	Role                         Role
	Namespaces, Queues, Handlers []string // patterns; empty: none. With RoleCall, Handlers has the methods
	Once                         bool     // only one node can join with it
	Used                         bool     // a node has joined with it
	Created                      time.Time
	Expires                      time.Time // zero: never
	Expired                      bool
	By                           string   // ID of the token that created it
	Allow                        []string // as in TokenOptions, sorted
}

func newTokenInfo(t *api.Token) *TokenInfo {
	if t == nil {
		return nil
	}
	return &TokenInfo{
		ID: t.Id, Name: t.Name, Role: Role(t.Role), By: t.By, Once: t.Once, Used: t.Used,
		Namespaces: t.Namespaces, Queues: t.Queues, Handlers: t.Handlers, Allow: t.Allow,
		Created: unixTime(t.Created), Expires: unixTime(t.Expires), Expired: t.Expired,
	}
}

// request returns the request for a token, with the defaults.
func (o TokenOptions) request(key credential.Fingerprint) *api.CreateToken {
	role := cmp.Or(o.Role, RoleRead)
	all := []string{"*"}
	lifetime := DefaultTokenLifetime
	if role == RoleNode {
		all = nil // a node's token has no patterns
		lifetime = DefaultJoinLifetime
	}
	if role == RoleCall {
		o.fillForCaller()
	}
	if len(o.Queues) == 0 {
		o.Queues = all
	}
	switch {
	case role == RoleWork && len(o.Handlers) == 0:
		o.Handlers = all
	case len(o.Namespaces)+len(o.Handlers) == 0:
		o.Namespaces, o.Handlers = all, all
	}
	// The API has 0 for a token that never expires.
	return &api.CreateToken{Key: key[:], Lifetime: int64(max(cmp.Or(o.Lifetime, lifetime), 0)),
		Token: &api.Token{Name: cmp.Or(o.Name, string(role)), Role: string(role), Namespaces: o.Namespaces, Queues: o.Queues, Handlers: o.Handlers, Once: o.Once,
			Allow: slices.Compact(slices.Sorted(slices.Values(o.Allow)))}}
}

// fillForCaller sets the default patterns of RoleCall.
func (o *TokenOptions) fillForCaller() {
	if len(o.Queues) == 0 { // in another queue, its calls would escape a pause or a limit
		o.Queues = []string{DefaultQueue}
	}
	if len(o.Namespaces) == 0 {
		o.Namespaces = []string{"*"}
	}
	if len(o.Handlers) == 0 {
		o.Handlers = []string{"*"}
	}
}

// CreateToken creates a token and returns its text, for Options.Token. The farm never receives the
// secret in that text, so it cannot show it again. Errors include ErrDenied, and ErrConflict if the
// farm is open.
func (c *Client) CreateToken(ctx context.Context, o TokenOptions) (token string, info *TokenInfo, err error) {
	secret := credential.NewSecret()
	r, err := c.do(ctx, &api.Call{Op: &api.Call_CreateToken{CreateToken: o.request(secret.Fingerprint())}})
	if err != nil {
		return "", nil, fmt.Errorf("create a token: %w", err)
	}
	info = newTokenInfo(r.GetSecurity().GetToken())
	if info == nil {
		return "", nil, fmt.Errorf("create a token: %w: the token has already expired or was revoked", ErrConflict)
	}
	return tokenText(info.Role, secret, r.GetSecurity()), info, nil
}

func tokenText(role Role, secret credential.Secret, farm *api.Security) string {
	t := credential.Token{Role: string(role), Secret: secret}
	copy(t.Authority[:], farm.GetAuthority())
	return t.Text()
}

// Tokens returns all tokens, sorted by ID. Expired tokens stay for at least 30 days.
func (c *Client) Tokens(ctx context.Context) (list []*TokenInfo, err error) {
	for after := ""; ; after = list[len(list)-1].ID {
		r, err := c.do(ctx, &api.Call{Op: &api.Call_ListTokens{ListTokens: &api.ListTokens{After: after}}})
		if err != nil {
			return nil, fmt.Errorf("list tokens: %w", err)
		}
		if len(r.GetTokens().GetTokens()) == 0 {
			return list, nil
		}
		for _, t := range r.GetTokens().Tokens {
			list = append(list, newTokenInfo(t))
		}
	}
}

// RemoveToken revokes the token with an ID, or the only one with that name, and returns its ID. The
// token's connections end and its schedules submit nothing. Its accepted tasks still run, but
// cannot submit others; HandOverToken avoids that. A token cannot remove itself.
func (c *Client) RemoveToken(ctx context.Context, idOrName string) (id string, err error) {
	if id, err = c.findToken(ctx, idOrName); err == nil {
		_, err = c.do(ctx, &api.Call{Op: &api.Call_RemoveToken{RemoveToken: &api.RemoveToken{Id: id}}})
	}
	if err != nil {
		return "", fmt.Errorf("remove a token: %w", err)
	}
	return id, nil
}

// HandOverToken replaces a token: it revokes the token from, and gives its tasks, jobs and
// schedules to the token to, whose rights they have from then on. Both tokens are named as for
// RemoveToken. If from is already revoked, it must be an ID, as in Info.By. HandOverToken returns
// the IDs of both tokens, and needs the role admin.
//
// Errors include ErrConflict if the new token could not submit some of the unfinished work.
// After an error nothing has changed.
func (c *Client) HandOverToken(ctx context.Context, from, to string) (fromID, toID string, err error) {
	q, err := c.handOverRequest(ctx, from, to)
	if err == nil {
		_, err = c.do(ctx, &api.Call{Op: &api.Call_HandOverToken{HandOverToken: q}})
	}
	if err != nil {
		return "", "", fmt.Errorf("hand over a token: %w", err)
	}
	return q.From, q.To, nil
}

func (c *Client) handOverRequest(ctx context.Context, from, to string) (*api.HandOverToken, error) {
	toID, err := c.findToken(ctx, to)
	if err != nil {
		return nil, err
	}
	fromID, err := c.findToken(ctx, from)
	if errors.Is(err, ErrNotFound) {
		fromID, err = from, c.checkRevoked(ctx, from)
	}
	return &api.HandOverToken{From: fromID, To: toID}, err
}

// checkRevoked returns ErrNotFound unless a task, a schedule or the audit log names the token with
// an ID. The farm has no list of revoked tokens, and would accept a mistyped ID.
func (c *Client) checkRevoked(ctx context.Context, id string) error {
	if id == "" {
		return fmt.Errorf("%w: the ID of the token is empty", ErrInvalid)
	}
	if n, err := c.Count(ctx, Filter{By: id}, ""); err != nil || n.Tasks > 0 {
		return err
	}
	schedules, err := c.Schedules(ctx)
	if err != nil || slices.ContainsFunc(schedules, func(s *ScheduleInfo) bool { return s.By == id }) {
		return err
	}
	for e, err := range c.Audit(ctx, 0) {
		isToken := strings.HasPrefix(e.Action, "token.") && e.Object == id
		if err != nil || isToken {
			return err
		}
	}
	return fmt.Errorf(`%w: there is no token %s. For a revoked token give the ID, which "farm audit" shows`, ErrNotFound, id)
}

// RenewedTokenLifetime is the time for which RenewToken keeps a token valid.
const RenewedTokenLifetime = 5 * time.Minute

// RenewToken lets the token with an ID expire RenewedTokenLifetime from now, even if it has
// expired. A program that starts workers can so give them a token that ends soon after the program
// does. The token must have RoleWorker and at most that time left, and this client's token must
// have created it. Errors include ErrNotFound after RemoveToken, and ErrConflict for other tokens.
func (c *Client) RenewToken(ctx context.Context, id string) error {
	_, err := c.do(ctx, &api.Call{Op: &api.Call_RenewToken{RenewToken: &api.RenewToken{Id: id}}})
	if err != nil {
		return fmt.Errorf("renew token %s: %w", id, err)
	}
	return nil
}

// findToken returns the ID of the token with that ID, or of the only one with that name.
func (c *Client) findToken(ctx context.Context, idOrName string) (id string, err error) {
	if _, err := credential.Parse(idOrName); err == nil {
		return "", fmt.Errorf("%w: give the ID or the name of the token, and not its secret text", ErrInvalid)
	}
	list, err := c.Tokens(ctx)
	if err != nil {
		return "", err
	}
	var ids []string
	for _, t := range list {
		if t.ID == idOrName || t.Name == idOrName {
			ids = append(ids, t.ID)
		}
	}
	switch {
	case slices.Contains(ids, idOrName):
		id = idOrName
	case len(ids) == 1:
		id = ids[0]
	case len(ids) == 0:
		return "", fmt.Errorf("%w: there is no token %s", ErrNotFound, idOrName)
	default:
		return "", fmt.Errorf("%w: several tokens have the name %s: choose one of %s", ErrConflict, idOrName, strings.Join(ids, ", "))
	}
	return id, nil
}
