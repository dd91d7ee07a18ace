package service

import (
	"farm/internal/api"
	"farm/internal/credential"
	"farm/replica/apiconv"
	"farm/replica/internal/errs"
	"farm/replica/internal/route"
	"farm/replica/internal/security"
	"farm/scheduler"
	"farm/scheduler/record"
)

// changeTrust carries out a call that changes the farm's security settings (record.Trust), and
// answers when the nodes use the new settings.
func (n *Service) changeTrust(c *route.Call, change func(*route.Call) error) {
	if !n.router.AwaitCurrent(c) { // a state that is behind can make the call look like a repeated one
		return
	}
	if err := change(c); err != nil {
		n.router.Retry(c, err)
		return
	}
	// Do not wait for nodes that do not answer. They learn the settings from the log.
	n.members.AwaitSpread(n.life.Ctx, false)
	n.show(c, func(s *scheduler.State) *api.Reply {
		return &api.Reply{Result: &api.Reply_Security{Security: apiconv.Security(s, c.By)}}
	})
}

// offerTokens begins to secure an open farm: the nodes change to TLS, and the farm gets an
// authority and a token for its administrator. It ends at record.StageTokens.
func (n *Service) offerTokens(c *route.Call) error {
	admin, err := apiconv.Fingerprint(c.GetSecure().GetKey())
	if err != nil {
		return errs.Final(api.Code_INVALID, "%v", err)
	}
	if n.store.Trust().Stage < record.StageTokens {
		if err := n.members.LeaveOpenStage(n.life.Ctx, &record.Secure{Stage: record.StageNodes}); err != nil {
			return err
		}
		if late := n.members.AwaitSpread(n.life.Ctx, true); late != "" {
			return errs.Conflict("node %s has not changed to TLS: start it or remove it, and try again", late)
		}
		authority, err := credential.NewAuthority(credential.NewSecret(), nil)
		if err != nil {
			return err
		}
		if err := n.store.Commit(n.life.Ctx, &record.Secure{Stage: record.StageTokens, Authority: security.StoredAuthority(authority), Admin: admin}); err != nil {
			return err
		}
	}
	n.store.FSM.View(func(s *scheduler.State) {
		if s.TokenWithKey(admin) == nil {
			err = errs.Conflict(`the farm already has tokens: log in with one, or run "farm secret recover" on the machine of a node`)
		}
	})
	return err
}

func (n *Service) requireTokens(c *route.Call) error {
	return n.store.Commit(n.life.Ctx, c.Request(&record.Secure{Stage: record.StageSecured}))
}

func (n *Service) rotateAuthority(c *route.Call) error {
	t := n.store.Trust()
	if c.GetRotateAuthority().GetGeneration() != t.Generation {
		return nil // the call is a repeated one
	}
	next, err := credential.NewAuthority(credential.NewSecret(), security.AuthorityOf(t))
	if err != nil {
		return err
	}
	return n.store.Commit(n.life.Ctx, c.Request(&record.Rotate{Generation: t.Generation + 1, Authority: security.StoredAuthority(next)}))
}
