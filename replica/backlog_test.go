package replica

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"farm/internal/api"
	"farm/internal/testutil/faketime"
	"farm/internal/testutil/tier"
	"farm/scheduler"
)

// A job fills the memory. Its inputs wait for room, but other work of its queue passes them. The
// answer to its cancellation comes after the last portion.
func TestBacklogOfAJob(t *testing.T) {
	tier.Gate(t)
	faketime.Test(t, func(t *testing.T) {
		c := newFakeCluster(t)
		c.cfg[2].memory = 2 << 20
		c.startAll()
		cl := dial(t, c.nodes[0].API())
		eventually(t, "the limit of the small node", func() (known bool) {
			c.nodes[0].store.FSM.View(func(s *scheduler.State) { known = s.Memory().Object == "n3" })
			return known
		})
		submit := func(id, job, label string, wait time.Duration) *api.Error {
			s := &api.Submit{Id: id, Job: job, Work: &api.Work{Source: "1"}, Needs: []string{"label:for=" + label}, RoomWait: int64(wait)}
			return cl.call(&api.Call{Op: &api.Call_Submit{Submit: s}}).Error
		}
		if err := cl.call(&api.Call{Op: &api.Call_OpenJob{OpenJob: &api.OpenJob{Id: "j", Spec: &api.JobSpec{}}}}).Error; err != nil {
			t.Fatal(err)
		}
		accepted := 0
		for submit(fmt.Sprint("t", accepted), "j", "mail", 0) == nil {
			accepted++
		}
		named := fmt.Sprintf("the largest backlog has %d tasks of jobs in queue default", accepted)
		problems := cl.call(&api.Call{Op: &api.Call_Status{Status: &api.GetStatus{}}}).GetStatus().GetProblems()
		if !slices.ContainsFunc(problems, func(p *api.Problem) bool { return strings.HasSuffix(p.Message, named) }) {
			t.Errorf("the status has only the problems %v", problems)
		}

		waited := make(chan *api.Error)
		go func() { waited <- submit("waits", "j", "mail", 5*time.Second) }()
		eventually(t, "a waiting input", func() bool {
			return slices.ContainsFunc(c.nodes[:], func(n *Node) bool { return n.service.Waiting() > 0 })
		})
		if err := submit("passes", "", "pay", time.Second); err != nil {
			t.Errorf("other work waits behind the backlog: %v", err)
		}
		if err := <-waited; err.GetCode() != api.Code_TIMEOUT {
			t.Errorf("the further input gets %v, want a timeout", err)
		}

		job := cl.call(&api.Call{Op: &api.Call_CancelJob{CancelJob: &api.CancelJob{Id: "j"}}}).GetJob()
		if job.GetFinished() == 0 {
			t.Errorf("the cancelled job has not ended: %v", job)
		}
	})
}
