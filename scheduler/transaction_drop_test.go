package scheduler

import (
	"fmt"
	"strings"
	"testing"

	"farm/internal/chunk"
)

func dropOf(name string) *Access { return &Access{Writes: []Write{{Namespace: name, Drop: true}}} }

func removingState() *State {
	s := sharingState()
	s.Step(&RaiseLevel{RemovingCommits})
	return s
}

// A removed namespace leaves no record behind, once the tasks that have used it are gone.
func TestRemovalLeavesNothing(t *testing.T) {
	s := removingState()
	records := func(orders int) plainRecords {
		for range orders {
			name := fmt.Sprint("order", s.Order)
			s.Step(&Upload{Hash: chunk.HashOf([]byte(name)), Bytes: []byte(name)})
			for _, item := range []Item{{Key: "v/a", Manifest: manifestOf(name)}, {Key: "v/a", Value: []byte("small")}} {
				id := fmt.Sprint("cell", s.Order)
				submitted(t, s, Submit{ID: id, Namespace: name}, OK, "")
				report := s.reportOf(id, Success, nil)
				report.Delta.Put = []Item{item}
				s.Step(report)
			}
			if s.Stamp(name).Version != 2 {
				t.Fatalf("namespace %s has the stamp %+v", name, s.Stamp(name))
			}
			submitted(t, s, Submit{ID: name}, OK, "")
			s.Step(s.reportOf(name, Success, dropOf(name)))
		}
		for at := s.NextDeadline(); at != 0; at = s.NextDeadline() {
			s.Advance(at)
		}
		return s.settled()
	}
	s.Advance(second)
	few, many := records(1), records(50)
	for key, value := range many {
		if strings.HasPrefix(key, "F/") { // the last page of the list of finished tasks
			continue
		}
		if few[key] == nil || strings.Contains(string(value), "order") {
			t.Errorf("record %q remains: %q", key, value)
		}
	}
	if n := s.namespaces.count(); n != 0 {
		t.Errorf("%d namespaces remain in memory", n)
	}
}

// A removal makes room, so neither full disks nor a full namespace refuse it.
func TestRemovalNeedsNoRoom(t *testing.T) {
	s := removingState()
	s.Step((&Access{Writes: []Write{writeOf("a", 1)}}).CommitTask("create"))
	s.Namespace("a").Bytes = MaxNamespaceBytes
	again := &Access{Writes: []Write{writeOf("a", 2)}}
	again.Writes[0].Drop = true
	s.Step(again.CommitTask("again"))
	if x := s.Task("again"); x.State != Succeeded {
		t.Errorf("the commit that replaces a full namespace is %s: %q", x.State, x.Causes)
	}

	s.Step(&SetFull{"no space"})
	if r := s.Step(again.CommitTask("grows")); r.Code != Limit {
		t.Errorf("a commit that also writes gets %+v from a full farm", r)
	}
	s.Step(dropOf("a").CommitTask("remove"))
	if n := s.Namespace("a"); n != nil {
		t.Errorf("a full farm has kept %+v", n)
	}
}

func TestRemovalNeedsTheNamespaceAndIsAudited(t *testing.T) {
	s := newSecuredState(t)
	s.state.Step(&RaiseLevel{RemovingCommits})
	bob := s.create(Grant{Name: "bob", Role: RoleRun, Namespaces: []string{"b*"}, Queues: allNames}, 0)
	s.want(OK, "", &WorkerUp{Worker: "w", Incarnation: 1, Slots: 8})
	s.want(OK, "", (&Access{Writes: []Write{writeOf("a", 1), writeOf("b", 1)}}).CommitTask("create"))

	s.want(Denied, bob, dropOf("a").CommitTask("client"))
	for _, name := range []string{"a", "b"} {
		s.want(OK, bob, &Submit{ID: "drop-" + name, Kind: Run})
		s.want(OK, "", s.state.reportOf("drop-"+name, Success, dropOf(name)))
	}
	wantRefusal(t, s.state.Task("drop-a"), Denied, "namespace a")
	if s.state.Namespace("a") == nil {
		t.Error("a token has removed a namespace to which it does not apply")
	}
	events := s.state.AuditEvents(0, 100)
	last := events[len(events)-1]
	if want := (AuditEvent{Number: last.Number, Time: last.Time, By: bob, Action: "namespace.remove", Object: "b", Detail: "task drop-b"}); last != want {
		t.Errorf("the last audit event is %+v, want %+v", last, want)
	}
}
