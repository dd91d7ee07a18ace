package scheduler

import (
	"fmt"
	"strings"
	"testing"

	"farm/internal/chunk"
	"farm/scheduler/internal/access"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

func dropOf(name string) *record.Access {
	return &record.Access{Writes: []record.Write{{Namespace: name, Drop: true}}}
}

func removingState() *State {
	s := sharingState()
	s.Step(&record.RaiseLevel{Level: since.RemovingCommits})
	return s
}

// A removed namespace leaves no record behind, once the tasks that have used it are gone.
func TestRemovalLeavesNothing(t *testing.T) {
	s := removingState()
	records := func(orders int) plainRecords {
		for range orders {
			name := fmt.Sprint("order", s.Order)
			s.Step(&record.Upload{Hash: chunk.HashOf([]byte(name)), Bytes: []byte(name)})
			for _, item := range []record.Item{{Key: "v/a", Manifest: manifestOf(name)}, {Key: "v/a", Value: []byte("small")}} {
				id := fmt.Sprint("cell", s.Order)
				submitted(t, s, record.Submit{ID: id, Namespace: name}, record.OK, "")
				report := s.reportOf(id, record.Success, nil)
				report.Delta.Put = []record.Item{item}
				s.Step(report)
			}
			if s.ContentVersion(name).Version != 2 {
				t.Fatalf("namespace %s has the stamp %+v", name, s.ContentVersion(name))
			}
			submitted(t, s, record.Submit{ID: name}, record.OK, "")
			s.Step(s.reportOf(name, record.Success, dropOf(name)))
		}
		for at := s.NextDeadline(); at != 0; at = s.NextDeadline() {
			s.Advance(at)
		}
		return s.settled()
	}
	s.Advance(record.Second)
	few, many := records(1), records(50)
	for key, value := range many {
		if strings.HasPrefix(key, "F/") { // the last page of the list of finished tasks
			continue
		}
		if few[key] == nil || strings.Contains(string(value), "order") {
			t.Errorf("record %q remains: %q", key, value)
		}
	}
	if n := s.namespaces.Count(); n != 0 {
		t.Errorf("%d namespaces remain in memory", n)
	}
}

// A removal makes room, so neither full disks nor a full namespace refuse it.
func TestRemovalNeedsNoRoom(t *testing.T) {
	s := removingState()
	s.Step((&record.Access{Writes: []record.Write{writeOf("a", 1)}}).CommitTask("create"))
	s.Namespace("a").Bytes = record.MaxNamespaceBytes
	again := &record.Access{Writes: []record.Write{writeOf("a", 2)}}
	again.Writes[0].Drop = true
	s.Step(again.CommitTask("again"))
	if x := s.Task("again"); x.State != record.Succeeded {
		t.Errorf("the commit that replaces a full namespace is %s: %q", x.State, x.Causes)
	}

	s.Step(&record.SetFull{Reason: "no space"})
	if r := s.Step(again.CommitTask("grows")); r.Code != record.Limit {
		t.Errorf("a commit that also writes gets %+v from a full farm", r)
	}
	s.Step(dropOf("a").CommitTask("remove"))
	if n := s.Namespace("a"); n != nil {
		t.Errorf("a full farm has kept %+v", n)
	}
}

func TestRemovalNeedsTheNamespaceAndIsAudited(t *testing.T) {
	s := newSecuredState(t)
	s.state.Step(&record.RaiseLevel{Level: since.RemovingCommits})
	bob := s.create(record.Grant{Name: "bob", Role: record.RoleRun, Namespaces: []string{"b*"}, Queues: allNames}, 0)
	s.want(record.OK, "", &record.WorkerUp{Worker: "w", Incarnation: 1, Slots: 8})
	s.want(record.OK, "", (&record.Access{Writes: []record.Write{writeOf("a", 1), writeOf("b", 1)}}).CommitTask("create"))

	s.want(record.Denied, bob, dropOf("a").CommitTask("client"))
	for _, name := range []string{"a", "b"} {
		s.want(record.OK, bob, &record.Submit{ID: "drop-" + name, Kind: record.Run})
		s.want(record.OK, "", s.state.reportOf("drop-"+name, record.Success, dropOf(name)))
	}
	wantRefusal(t, s.state.Task("drop-a"), record.Denied, "namespace a")
	if s.state.Namespace("a") == nil {
		t.Error("a token has removed a namespace to which it does not apply")
	}
	events := s.state.AuditEvents(0, 100)
	last := events[len(events)-1]
	if want := (access.AuditEvent{Number: last.Number, Time: last.Time, By: bob, Action: "namespace.remove", Object: "b", Detail: "task drop-b"}); last != want {
		t.Errorf("the last audit event is %+v, want %+v", last, want)
	}
}
