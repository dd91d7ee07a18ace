package scheduler

import (
	"testing"

	"farm/scheduler/internal/access"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

func TestRenewedTokenKeepsItsWorkers(t *testing.T) {
	s := newMachineState(t)
	token := s.create(workerGrant("w", allNames, allNames), record.RenewedLifetime)
	s.want(record.Invalid, s.admin, &record.RenewToken{ID: token})
	s.want(record.OK, "", &record.RaiseLevel{Level: since.RenewedTokens})
	s.want(record.OK, token, machineUp("m"))
	s.want(record.OK, s.admin, &record.Submit{ID: "t", Kind: record.Run, Namespace: "a"})
	for range 3 {
		s.state.Advance(s.state.Clock + record.RenewedLifetime - 1)
		s.want(record.OK, s.admin, &record.RenewToken{ID: token})
	}
	s.wantOn("m", "t")

	s.state.Advance(s.state.Clock + record.RenewedLifetime)
	s.wantOn("", "t")
	s.want(record.Denied, token, machineUp("m"))
	s.want(record.OK, s.admin, &record.RenewToken{ID: token})
	s.want(record.OK, token, machineUp("m"))

	s.want(record.OK, s.admin, &record.RemoveToken{ID: token})
	s.want(record.NotFound, s.admin, &record.RenewToken{ID: token})
}

func TestWhichTokensCanBeRenewed(t *testing.T) {
	s := newMachineState(t)
	s.want(record.OK, "", &record.RaiseLevel{Level: since.RenewedTokens})
	for _, token := range []string{
		s.create(workerGrant("lasting", allNames, allNames), 0),
		s.create(workerGrant("long", allNames, allNames), record.RenewedLifetime+1),
		s.create(access.AdminGrant("client", testKey("client")), record.Second),
	} {
		s.want(record.Conflict, s.admin, &record.RenewToken{ID: token})
	}
	token := s.create(workerGrant("w", allNames, allNames), record.Second)
	s.want(record.Denied, token, &record.RenewToken{ID: token})
	s.want(record.Conflict, s.create(access.AdminGrant("other", testKey("other")), 0), &record.RenewToken{ID: token})
}
