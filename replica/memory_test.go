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

// One node of three has little memory. The farm refuses new work before that node is full, also
// while the node is away.
func TestFullMemory(t *testing.T) {
	tier.Gate(t)
	faketime.Test(t, func(t *testing.T) {
		c := newFakeCluster(t)
		c.cfg[2].memory = 5 << 20
		c.startAll()
		cl := dial(t, c.nodes[0].API())
		eventually(t, "the limit of the small node", func() (known bool) {
			c.nodes[0].store.FSM.View(func(s *scheduler.State) { known = s.Memory().Max == 1<<20 })
			return known
		})
		accepted := 0
		submit := func() *api.Error {
			s := &api.Submit{Id: fmt.Sprint("t", accepted), Work: &api.Work{Source: "1 //" + strings.Repeat(".", 900)}, Delay: 1e15}
			return cl.call(&api.Call{Op: &api.Call_Submit{Submit: s}}).Error
		}
		err := submit()
		for ; err == nil && accepted < 2000; err = submit() {
			accepted++
		}
		if err.GetReason() != api.Reason_NO_ROOM || !strings.Contains(err.GetMessage(), "node n3") {
			t.Fatalf("after %d tasks: %v, want a refusal that names node n3", accepted, err)
		}
		problems := cl.call(&api.Call{Op: &api.Call_Status{Status: &api.GetStatus{}}}).GetStatus().GetProblems()
		if !slices.ContainsFunc(problems, func(p *api.Problem) bool { return strings.HasPrefix(p.Message, "no new work") }) {
			t.Errorf("the status has only the problems %v", problems)
		}

		c.stop(2)
		c.leader()
		time.Sleep(5 * time.Second) // of fake time: the leader checks the nodes several times
		if submit() == nil {
			t.Error("the farm takes work that the absent node could not load")
		}
		c.cfg[2].memory = 1 << 30
		c.start(2)
		eventually(t, "room in the larger node", func() bool { return submit() == nil })
	})
}
