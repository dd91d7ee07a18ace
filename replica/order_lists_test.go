package replica

import (
	"context"
	"fmt"
	"math/rand/v2"
	"testing"

	"farm/internal/testutil/faketime"
	"farm/scheduler"
	"farm/tasks"
)

// randomList returns tasks with repeated namespaces and unique keys. With refusals, the farm
// refuses some of them.
func randomList(seed uint64, length int, refusals bool) []tasks.Task {
	random := rand.New(rand.NewPCG(seed, 0))
	list := make([]tasks.Task, length)
	for i := range list {
		task := tasks.Task{ID: fmt.Sprint(seed, "-", i), Source: "1"}
		task.Namespace = fmt.Sprint("n", seed, "-", random.IntN(length/10))
		if random.IntN(2) == 0 {
			task.Unique.Key = fmt.Sprint(task.Namespace, "-", random.IntN(3))
		}
		if refusals && random.IntN(10) == 0 {
			task.Job = "absent"
			task.Unique.Key = ""
		}
		list[i] = task
	}
	return list
}

// checkLikeLoop compares a list with a loop that submits one task after the other.
func checkLikeLoop(t *testing.T, n *Node, list []tasks.Task, handles []*tasks.Submitted) {
	t.Helper()
	owners, lastOrder := map[string]string{}, map[string]uint64{}
	n.store.FSM.View(func(s *scheduler.State) {
		for i, task := range list {
			handle, created, owner := handles[i], s.Task(task.ID), owners[task.Unique.Key]
			switch {
			case task.Job != "":
				if handle != nil {
					t.Errorf("the farm has accepted %s", task.ID)
				}
			case handle == nil:
				t.Errorf("the farm has refused %s", task.ID)
			case owner != "":
				if created != nil || handle.ID != owner {
					t.Errorf("%s has the handle %+v, want a duplicate of %s", task.ID, handle, owner)
				}
			case created == nil, created.Order < lastOrder[task.Namespace]:
				t.Errorf("%s is missing, or has passed an earlier task", task.ID)
			default:
				lastOrder[task.Namespace] = created.Order
				if task.Unique.Key != "" {
					owners[task.Unique.Key] = task.ID
				}
			}
		}
	})
}

func TestListsActLikeALoop(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		c := startFakeCluster(t)
		submitRandomShuffled(t, c.nodes[c.leader()])
		submitWhileLeaderStops(t, c)
	})
}

func submitRandomShuffled(t *testing.T, leader *Node) {
	client, err := tasks.Dial(t.Context(), startShuffler(t, leader))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	for seed := range uint64(2) {
		list := randomList(seed, 30, true)
		handles, _ := client.SubmitMany(t.Context(), list)
		checkLikeLoop(t, leader, list, handles)
	}
}

func submitWhileLeaderStops(t *testing.T, c *testCluster) {
	client, err := tasks.Dial(t.Context(), c.cfg[0].Join...)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	first := c.leader()
	state := c.nodes[first].store.FSM
	firstEntry := state.Applied() + 1
	list := randomList(2, 1500, false)
	var handles []*tasks.Submitted
	submitting, done := context.WithCancel(t.Context())
	go func() {
		defer done()
		handles, err = client.SubmitMany(t.Context(), list)
	}()
	state.WaitApplied(submitting, firstEntry)
	c.stop(first)
	<-submitting.Done()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := client.Get(t.Context(), list[0].ID); err != nil { // the new leader has applied its log
		t.Fatal(err)
	}
	checkLikeLoop(t, c.nodes[c.leader()], list, handles)
}
