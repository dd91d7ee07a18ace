package service

import (
	"slices"
	"testing"

	"farm/internal/api"
	"farm/internal/work/problem"
	"farm/replica/internal/route"
	"farm/scheduler/record"
)

// A token with patterns learns of lost tasks only in its own queues, and in those that share a
// limit.
func TestLostTasksOfForeignQueues(t *testing.T) {
	short := &record.RealRetention{Queues: []record.QueueRetention{{Queue: ""}, {Queue: "mail"}, {Queue: "pay-eu"}}}
	status := &api.Status{Retention: retentionView(short)}
	call := &route.Call{
		Call:    &api.Call{Stale: true, Op: &api.Call_Status{Status: &api.GetStatus{}}},
		Limited: &record.Token{Grant: record.Grant{Role: record.RoleRead, Queues: []string{"pay-*"}}},
	}
	if err := new(Service).filterStatus(call, status); err != nil {
		t.Fatal(err)
	}
	var queues []string
	for _, p := range problem.Find(problem.Facts{Status: status, Overview: &api.Overview{}}) {
		if p.Kind == string(problem.Lost) {
			queues = append(queues, p.Subject)
		}
	}
	if want := []string{"", "pay-eu"}; !slices.Equal(queues, want) {
		t.Errorf("the problems name the queues %q, want %q", queues, want)
	}
}
