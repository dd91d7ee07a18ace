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
func (s *Service) changeTrust(call *route.Call, change func(*route.Call) error) {
	if !s.router.AwaitCurrent(call) { // a state that is behind can make the call look like a repeated one
		return
	}
	if err := change(call); err != nil {
		s.router.Retry(call, err)
		return
	}
	// Do not wait for nodes that do not answer. They learn the settings from the log.
	s.members.AwaitSpread(s.life.Ctx, false /* all */)
	s.answerView(call, func(state *scheduler.State) *api.Reply {
		return &api.Reply{Result: &api.Reply_Security{Security: apiconv.Security(state, call.By)}}
	})
}

// enableTokens begins to secure an open farm: the nodes change to TLS, and the farm gets an
// authority and a token for its administrator. It ends at record.StageTokens.
func (s *Service) enableTokens(call *route.Call) error {
	admin, err := apiconv.KeyFingerprint(call.GetSecure().GetKey())
	if err != nil {
		return errs.Final(api.Code_INVALID, "%v", err)
	}
	if s.store.Trust().Stage < record.StageTokens {
		if err := s.members.LeaveOpenStage(s.life.Ctx, &record.Secure{Stage: record.StageNodes}); err != nil {
			return err
		}
		if late := s.members.AwaitSpread(s.life.Ctx, true /* all */); late != "" {
			return errs.Conflict("node %s has not changed to TLS: start it or remove it, and try again", late)
		}
		authority, err := credential.NewAuthority(credential.NewSecret(), nil /* previous */)
		if err != nil {
			return err
		}
		if err := s.store.Commit(s.life.Ctx, &record.Secure{Stage: record.StageTokens, Authority: security.StoredAuthority(authority), Admin: admin}); err != nil {
			return err
		}
	}
	// The call has succeeded, now or in an earlier try, only if the farm has accepted its key.
	s.store.FSM.View(func(state *scheduler.State) {
		if state.TokenWithKey(admin) == nil {
			err = errs.Conflict(`the farm already has tokens: log in with one, or run "farm secret recover" on the machine of a node`)
		}
	})
	return err
}

// requireTokens takes the last step of securing a farm: it then refuses callers without a token.
func (s *Service) requireTokens(call *route.Call) error {
	return s.store.Commit(s.life.Ctx, call.Request(&record.Secure{Stage: record.StageSecured}))
}

// rotateAuthority replaces the generation of the certificate authority that the request names.
func (s *Service) rotateAuthority(call *route.Call) error {
	trust := s.store.Trust()
	if call.GetRotateAuthority().GetGeneration() != trust.Generation {
		return nil // the call is a repeated one
	}
	next, err := credential.NewAuthority(credential.NewSecret(), security.AuthorityOf(trust))
	if err != nil {
		return err
	}
	return s.store.Commit(s.life.Ctx, call.Request(&record.Rotate{Generation: trust.Generation + 1, Authority: security.StoredAuthority(next)}))
}
