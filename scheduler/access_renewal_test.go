package scheduler

import "testing"

func TestRenewedTokenKeepsItsWorkers(t *testing.T) {
	s := newMachineState(t)
	token := s.create(workerGrant("w", allNames, allNames), RenewedLifetime)
	s.want(Invalid, s.admin, &RenewToken{token})
	s.want(OK, "", &RaiseLevel{RenewedTokens})
	s.want(OK, token, machineUp("m"))
	s.want(OK, s.admin, &Submit{ID: "t", Kind: Run, Namespace: "a"})
	for range 3 {
		s.state.Advance(s.state.Clock + RenewedLifetime - 1)
		s.want(OK, s.admin, &RenewToken{token})
	}
	s.wantOn("m", "t")

	s.state.Advance(s.state.Clock + RenewedLifetime)
	s.wantOn("", "t")
	s.want(Denied, token, machineUp("m"))
	s.want(OK, s.admin, &RenewToken{token})
	s.want(OK, token, machineUp("m"))

	s.want(OK, s.admin, &RemoveToken{token})
	s.want(NotFound, s.admin, &RenewToken{token})
}

func TestWhichTokensCanBeRenewed(t *testing.T) {
	s := newMachineState(t)
	s.want(OK, "", &RaiseLevel{RenewedTokens})
	for _, token := range []string{
		s.create(workerGrant("lasting", allNames, allNames), 0),
		s.create(workerGrant("long", allNames, allNames), RenewedLifetime+1),
		s.create(adminGrant("client", testKey("client")), second),
	} {
		s.want(Conflict, s.admin, &RenewToken{token})
	}
	token := s.create(workerGrant("w", allNames, allNames), second)
	s.want(Denied, token, &RenewToken{token})
	s.want(Conflict, s.create(adminGrant("other", testKey("other")), 0), &RenewToken{token})
}
