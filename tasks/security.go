package tasks

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"time"

	"farm/internal/api"
	"farm/internal/credential"
)

// SecurityMode describes which clients a farm accepts.
type SecurityMode string

// The modes of a farm.
const (
	ModeOpen    SecurityMode = "open"    // all clients, without encryption
	ModeMixed   SecurityMode = "mixed"   // clients with and without a token
	ModeSecured SecurityMode = "secured" // only clients with a token
)

// Security describes how a farm is protected.
type Security struct {
	Mode       SecurityMode
	Authority  [32]byte   // SHA-256 hash of the public key of the certificate authority
	Generation int        // number of authorities that the farm has had
	Token      *TokenInfo // token of this client; nil if it has none
}

func newSecurity(s *api.Security) Security {
	out := Security{Mode: cmp.Or(SecurityMode(s.GetMode()), ModeOpen), Generation: int(s.GetGeneration()), Token: newTokenInfo(s.GetToken())}
	copy(out.Authority[:], s.GetAuthority())
	return out
}

// Secure takes a running farm from ModeOpen to ModeMixed, and returns its first token, which has
// RoleAdmin and never expires. Give tokens to all clients, and then call RequireTokens. The error
// is ErrConflict if a node does not answer, or if the farm already has tokens.
func (c *Client) Secure(ctx context.Context) (token string, err error) {
	secret := credential.NewSecret()
	key := secret.Fingerprint()
	r, err := c.doLong(ctx, &api.Call{Op: &api.Call_Secure{Secure: &api.SecureFarm{Key: key[:]}}})
	if err != nil {
		return "", fmt.Errorf("secure the farm: %w", err)
	}
	return tokenText(RoleAdmin, secret, r.GetSecurity()), nil
}

// RequireTokens takes a farm from ModeMixed to ModeSecured, for good. The client needs RoleAdmin.
func (c *Client) RequireTokens(ctx context.Context) error {
	if _, err := c.doLong(ctx, &api.Call{Op: &api.Call_RequireTokens{RequireTokens: &api.RequireTokens{}}}); err != nil {
		return fmt.Errorf("require tokens: %w", err)
	}
	return nil
}

// RotateAuthority replaces the certificate authority of the farm. Connections and tokens keep
// working. Tokens that are created afterwards no longer trust the old authority.
func (c *Client) RotateAuthority(ctx context.Context) (Security, error) {
	s, err := c.Status(ctx)
	if err != nil {
		return Security{}, err
	}
	r, err := c.doLong(ctx, &api.Call{Op: &api.Call_RotateAuthority{RotateAuthority: &api.RotateAuthority{Generation: uint64(s.Security.Generation)}}})
	if err != nil {
		return Security{}, fmt.Errorf("rotate the authority: %w", err)
	}
	return newSecurity(r.GetSecurity()), nil
}

// AuditEvent is a change of the farm.
type AuditEvent struct {
	Number uint64 // position in the audit log, from 1; a gap means that events have expired
	Time   time.Time
	By     string // ID of the token; empty for the farm itself and for clients without a token
	Action string // such as "token.create" or "queue.set"
	Object string // name of the changed object
	Detail string
}

// Audit yields the events of the audit log whose numbers are greater than after, the oldest first.
// To follow the log, call it again with the last number. An error is the last element.
func (c *Client) Audit(ctx context.Context, after uint64) iter.Seq2[AuditEvent, error] {
	return func(yield func(AuditEvent, error) bool) {
		for last, more := after, true; more; {
			r, err := c.do(ctx, &api.Call{Op: &api.Call_ReadAudit{ReadAudit: &api.ReadAudit{After: last}}})
			if err != nil {
				yield(AuditEvent{}, fmt.Errorf("read the audit log: %w", err))
				return
			}
			more = false
			for _, e := range r.GetAudit().GetEvents() {
				if !yield(AuditEvent{Number: e.Number, Time: unixTime(e.Time), By: e.By, Action: e.Action, Object: e.Object, Detail: e.Detail}, nil) {
					return
				}
				last, more = e.Number, true
			}
		}
	}
}
