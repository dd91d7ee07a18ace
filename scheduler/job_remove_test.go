package scheduler

import (
	"fmt"
	"strings"
	"testing"
)

// A large job goes in bounded steps, also on full disks and in a state that is loaded after each step. Other tasks stay.
func TestRemovalOfLargeJob(t *testing.T) {
	const n = 2*removalWork + 10
	s := newestState()
	s.Step(&OpenJob{ID: "big"})
	s.Step(&OpenJob{ID: "big.1"})
	for i := range n {
		o := &TaskOptions{}
		if i%3 == 0 {
			o.Keep = 1000 * second
		}
		s.Step(&Submit{ID: fmt.Sprint("big.", i), Job: "big", Kind: Run, Inputs: 1, Options: o})
		if i%100 == 0 {
			s.Step(&Submit{ID: fmt.Sprint("other", i), Job: "big.1", Kind: Run, Options: o})
			s.Step(&Cancel{fmt.Sprint("other", i)})
		}
	}
	s.Step(&CancelJob{"big"})
	s.Step(&SetFull{Reason: "n1"})
	before := len(s.settled())
	if r := s.Step(&RemoveJob{"big"}); r.Code != OK || s.Job("big") != nil {
		t.Fatalf("the answer is %+v", r)
	}
	s.Step(&SetFull{})
	again, open, retry := s.Step(&RemoveJob{"big"}), s.Step(&OpenJob{ID: "big"}), s.Step(&Retry{ID: fmt.Sprint("big.", n-1)})
	if again.Code != Duplicate || open.Code != Conflict || retry.Code != Conflict {
		t.Fatalf("during the removal, the answers are %+v, %+v and %+v", again, open, retry)
	}
	for s.Advance(1); s.BeingRemoved("big"); s.Advance(s.NextDeadline()) {
		s = mustLoad(s.settled())
		left := len(s.settled())
		if before-left > 4*removalWork {
			t.Fatalf("a step has removed %d records", before-left)
		}
		before = left
	}
	for key := range s.settled() {
		if strings.Contains(key, "/big") && key != "j/big.1" {
			t.Fatalf("the record %q remains", key)
		}
	}
	if kept := len(s.Finished("", "", n)); kept != n/100+1 || s.Step(&OpenJob{ID: "big"}).Code != OK {
		t.Errorf("%d tasks remain, or the ID is not free", kept)
	}
}

func TestRemovalNeedsTheRightsOfCancelling(t *testing.T) {
	s := newSecuredState(t)
	s.want(OK, "", &RaiseLevel{RemovedJobs})
	bob := s.create(Grant{Name: "bob", Role: RoleRun, Namespaces: []string{"b"}, Queues: allNames}, 0)
	reader := s.create(Grant{Name: "reader", Role: RoleRead, Namespaces: allNames, Queues: allNames, Handlers: allNames}, 0)
	for id, token := range map[string]string{"admin": s.admin, "bob": bob} {
		s.want(OK, token, &OpenJob{ID: id})
		s.want(OK, token, &CancelJob{id})
	}
	s.want(Denied, bob, &RemoveJob{"admin"})
	s.want(Denied, reader, &RemoveJob{"bob"})
	s.want(OK, bob, &RemoveJob{"bob"})
	s.want(OK, s.admin, &RemoveJob{"admin"})
}

// The pace of a job leaves out the time in which none of its tasks ran.
func TestPaceIgnoresWaits(t *testing.T) {
	for level, want := range map[uint64]Pace{3: {}, pacedJobs: {Inputs: 4, Time: 4 * second, until: 1002 * second}} {
		l := newLab(t, level, 2)
		start := l.state.Clock
		l.do(&SetQueue{Name: DefaultQueue, Paused: new(true)})
		l.submit("a", 4, TaskOptions{})
		for _, at := range []int64{start + 100*second, 1000 * second} {
			l.state.Advance(at)
			l.do(&SetQueue{Name: DefaultQueue, Paused: new(false)})
			l.do(&SetQueue{Name: DefaultQueue, Paused: new(true)})
			l.state.Advance(at + 2*second)
			l.finish(2)
		}
		if got := mustLoad(l.state.settled()).Job("a").Pace; got != want {
			t.Errorf("level %d: the pace is %+v, want %+v", level, got, want)
		}
	}
}
