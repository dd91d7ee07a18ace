package scheduler

import (
	"fmt"
	"slices"
)

// accessControl knows who may use the farm. It has the keys of the nodes (Trust), the tokens with their
// roles and patterns, and the audit log, and it carries out the commands that change them.
//
// It knows no tasks, jobs or schedules. So State.Permits finds the objects that a command would touch,
// and asks the token about each. And after a change of the tokens, State.followTokens updates the workers
// and tasks that depend on them.
type accessControl struct {
	rec      Records
	trust    *Trust
	tokens   tokenList
	auditLog auditLog

	actor         string // token of the command that Step is applying, or empty
	tokensChanged bool   // the command has created or removed a token, and State.followTokens has not run yet
}

func newAccessControl(rec Records) accessControl {
	heirs := handOvers{rec: rec, predecessors: map[string][]string{}, heirs: map[string]string{}}
	return accessControl{
		rec:      rec,
		tokens:   tokenList{rec: rec, byID: map[string]*Token{}, byKey: map[Fingerprint]*Token{}, handOvers: heirs},
		auditLog: auditLog{rec: rec},
	}
}

// load loads the trust and the counters of the audit log.
func (a *accessControl) load() (err error) {
	if a.trust, err = DecodeTrust(a.rec.Get(trustKey)); err != nil {
		return fmt.Errorf("record %q: %w", trustKey, err)
	}
	if err := a.auditLog.load(); err != nil {
		return fmt.Errorf("record %q: %w", auditKey, err)
	}
	return nil
}

// stepAccess applies a command about tokens or trust.
func (s *State) stepAccess(c Command) (r Result) {
	a, at := &s.access, s.moment()
	switch c := c.(type) {
	case *CreateToken:
		r = a.createToken(c, s.outdatedTokens(), at)
	case *RemoveToken:
		r = a.removeToken(c, at)
	case *HandOverToken:
		r = s.handOverToken(c)
	case *RenewToken:
		r = a.renewToken(c, at)
	case *Secure:
		r = a.secure(c, at)
	case *Rotate:
		r = a.rotate(c, at)
	case *Enroll:
		r = a.enroll(c, at)
	case *ChangeMember:
		r = a.changeMember(c, at)
	default:
		panic(fmt.Sprintf("scheduler: Step of %T", c))
	}
	s.followTokens()
	return r
}

// outdatedTokens returns the tokens that have expired long ago, and whose rights no work needs.
func (s *State) outdatedTokens() []*Token {
	list := s.access.tokens.where(func(t *Token) bool { return t.Expired(s.Clock - ExpiredTokenRetention) })
	if len(list) == 0 || s.Level < lastingRights {
		return list
	}
	needed := map[string]bool{}
	for w := range s.lasting(forExpiredTokens) {
		needed[s.access.tokens.ownerOf(w.by)] = true
	}
	return slices.DeleteFunc(list, func(t *Token) bool { return needed[t.ID] })
}
