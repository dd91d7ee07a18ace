package scheduler

import (
	"fmt"
	"strings"
	"testing"

	"farm/scheduler/internal/active"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// A large job goes in bounded steps, also on full disks and in a state that is loaded after each
// step. Other tasks stay.
func TestRemovalOfLargeJob(t *testing.T) {
	const n = 2*active.RemovalWork + 10
	s := newestState()
	s.Step(&record.OpenJob{ID: "big"})
	s.Step(&record.OpenJob{ID: "big.1"})
	for i := range n {
		o := &record.TaskOptions{}
		if i%3 == 0 {
			o.Keep = 1000 * record.Second
		}
		s.Step(&record.Submit{ID: fmt.Sprint("big.", i), Job: "big", Kind: record.Run, Inputs: 1, Options: o})
		if i%100 == 0 {
			s.Step(&record.Submit{ID: fmt.Sprint("other", i), Job: "big.1", Kind: record.Run, Options: o})
			s.Step(&record.Cancel{ID: fmt.Sprint("other", i)})
		}
	}
	s.Step(&record.CancelJob{ID: "big"})
	s.Step(&record.SetFull{Reason: "n1"})
	before := len(s.settled())
	if r := s.Step(&record.RemoveJob{ID: "big"}); r.Code != record.OK || s.Job("big") != nil {
		t.Fatalf("the answer is %+v", r)
	}
	s.Step(&record.SetFull{})
	again, open, retry := s.Step(&record.RemoveJob{ID: "big"}), s.Step(&record.OpenJob{ID: "big"}), s.Step(&record.Retry{ID: fmt.Sprint("big.", n-1)})
	if again.Code != record.Duplicate || open.Code != record.Conflict || retry.Code != record.Conflict {
		t.Fatalf("during the removal, the answers are %+v, %+v and %+v", again, open, retry)
	}
	for s.Advance(1); s.BeingRemoved("big"); s.Advance(s.NextDeadline()) {
		s = mustLoad(s.settled())
		left := len(s.settled())
		if before-left > 4*active.RemovalWork {
			t.Fatalf("a step has removed %d records", before-left)
		}
		before = left
	}
	for key := range s.settled() {
		if strings.Contains(key, "/big") && key != "j/big.1" {
			t.Fatalf("the record %q remains", key)
		}
	}
	if kept := len(s.Finished("", "", n)); kept != n/100+1 || s.Step(&record.OpenJob{ID: "big"}).Code != record.OK {
		t.Errorf("%d tasks remain, or the ID is not free", kept)
	}
}

func TestRemovalNeedsTheRightsOfCancelling(t *testing.T) {
	s := newSecuredState(t)
	s.want(record.OK, "", &record.RaiseLevel{Level: since.RemovedJobs})
	bob := s.create(record.Grant{Name: "bob", Role: record.RoleRun, Namespaces: []string{"b"}, Queues: allNames}, 0)
	reader := s.create(record.Grant{Name: "reader", Role: record.RoleRead, Namespaces: allNames, Queues: allNames, Handlers: allNames}, 0)
	for id, token := range map[string]string{"admin": s.admin, "bob": bob} {
		s.want(record.OK, token, &record.OpenJob{ID: id})
		s.want(record.OK, token, &record.CancelJob{ID: id})
	}
	s.want(record.Denied, bob, &record.RemoveJob{ID: "admin"})
	s.want(record.Denied, reader, &record.RemoveJob{ID: "bob"})
	s.want(record.OK, bob, &record.RemoveJob{ID: "bob"})
	s.want(record.OK, s.admin, &record.RemoveJob{ID: "admin"})
}

// The pace of a job leaves out the time in which none of its tasks ran.
func TestPaceIgnoresWaits(t *testing.T) {
	for level, want := range map[uint64]record.Pace{3: {}, since.PacedJobs: {Inputs: 4, Time: 4 * record.Second, Until: 1002 * record.Second}} {
		l := newLab(t, level, 2)
		start := l.state.Clock
		l.do(&record.SetQueue{Name: record.DefaultQueue, Paused: new(true)})
		l.submit("a", 4, record.TaskOptions{})
		for _, at := range []int64{start + 100*record.Second, 1000 * record.Second} {
			l.state.Advance(at)
			l.do(&record.SetQueue{Name: record.DefaultQueue, Paused: new(false)})
			l.do(&record.SetQueue{Name: record.DefaultQueue, Paused: new(true)})
			l.state.Advance(at + 2*record.Second)
			l.finish(2)
		}
		if got := mustLoad(l.state.settled()).Job("a").Pace; got != want {
			t.Errorf("level %d: the pace is %+v, want %+v", level, got, want)
		}
	}
}
