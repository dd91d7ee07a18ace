package scheduler

import "farm/internal/base/wire"

// A worker machine belongs to its token, so it cannot change to a newer one without losing its attempts. A client that
// starts workers therefore gives them a token with a short life, and renews that token for as long as it runs.

// RenewedLifetime is the time for which a token is valid after a renewal.
const RenewedLifetime = 5 * 60 * second

// RenewToken lets a token expire after RenewedLifetime. It needs the level RenewedTokens.
type RenewToken struct{ ID string }

// AppendTo implements Command.
func (c *RenewToken) AppendTo(b []byte) []byte {
	return wire.AppendString(append(b, cmdRenewToken), c.ID)
}

// Renewable reports whether the creator of a token can renew it at a log time.
func (t *Token) Renewable(now int64) bool {
	return t.Role == RoleWorker && t.Expires != 0 && t.Expires <= now+RenewedLifetime
}

// renewToken applies a RenewToken. It accepts an expired token, because the creator's machine may have slept. Only
// that case enters the audit log, which regular renewals would fill.
func (a *accessControl) renewToken(c *RenewToken, at moment) Result {
	t := a.tokens.byID[c.ID]
	switch {
	case at.level < RenewedTokens:
		return refuse(Invalid, "renewing a token needs feature level %d: upgrade all nodes", RenewedTokens)
	case t == nil:
		return refuse(NotFound, "there is no token %s", c.ID)
	case t.By != a.actor:
		return refuse(Conflict, "only the token that has created token %s can renew it", c.ID)
	case !t.Renewable(at.now):
		return refuse(Conflict, "token %s cannot be renewed: it must have the role worker, and expire within 5 minutes", c.ID)
	}
	if t.Expired(at.now) {
		a.audit(at, adminEvents, "token.renew", t.ID, "it had expired")
	}
	renewed := *t
	renewed.Expires = at.now + RenewedLifetime
	a.tokens.put(&renewed)
	a.tokens.findNextExpiry(at.now)
	a.tokensChanged = true
	return Result{Code: OK}
}
