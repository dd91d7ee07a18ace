package replica

import (
	"cmp"
	"errors"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"

	"google.golang.org/grpc"

	"farm/internal/api"
	"farm/internal/base/net/hosts"
	"farm/internal/testutil/faketime"
	"farm/scheduler"
	"farm/tasks"
)

// shuffler passes the calls of each message to a node in a random order, as a follower can after a
// change of the leader.
type shuffler struct {
	api.UnimplementedFarmServer
	node api.FarmClient
}

func (s shuffler) Do(g api.Farm_DoServer) error {
	random := rand.New(rand.NewPCG(1, 2))
	for {
		m, err := g.Recv()
		if err != nil {
			return err
		}
		for _, i := range random.Perm(len(m.Calls)) {
			r, err := s.node.One(g.Context(), m.Calls[i])
			if err != nil {
				return err
			}
			if status := r.GetStatus(); status != nil { // otherwise the client would move to the leader
				r.Result = &api.Reply_Status{Status: &api.Status{Level: status.Level}}
			}
			if err := g.Send(&api.Replies{Replies: []*api.Reply{r}}); err != nil {
				return err
			}
		}
	}
}

// startShuffler returns the address of a shuffler for a node.
func startShuffler(t *testing.T, n *Node) string {
	l, err := hosts.Listen(freeAddr(t))
	if err != nil {
		t.Fatal(err)
	}
	server := grpc.NewServer()
	api.RegisterFarmServer(server, shuffler{node: dial(t, n.API()).FarmClient})
	go func() { _ = server.Serve(l) }() // Serve returns after Stop
	t.Cleanup(server.Stop)
	return l.Addr().String()
}

func TestSubmitManyKeepsItsOrder(t *testing.T) { faketime.Test(t, submitShuffled) }

func submitShuffled(t *testing.T) {
	c := startFakeCluster(t)
	leader := c.nodes[c.leader()]
	client, err := tasks.Dial(t.Context(), startShuffler(t, leader))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	list := make([]tasks.Task, 100)
	for i := range list {
		list[i] = tasks.Task{ID: strconv.Itoa(i), Namespace: "line", Source: "1"}
	}
	const refused, duplicate, existing = 40, 61, 70
	list[refused].After = []string{"absent"}
	list[duplicate-1].Unique.Key, list[duplicate].Unique.Key = "once", "once"
	dependent := tasks.Task{Source: "1", After: []string{"99"}}
	if _, err := client.SubmitMany(t.Context(), []tasks.Task{list[existing], list[0]}); err != nil {
		t.Fatal(err)
	}

	handles, err := client.SubmitMany(t.Context(), slices.Concat(list[:80], list[5:6], list[80:], []tasks.Task{dependent}))
	for i, handle := range handles {
		if (handle == nil) != (i == refused) {
			t.Errorf("task %d has the handle %v", i, handle)
		}
	}
	if !errors.Is(err, tasks.ErrNotFound) {
		t.Errorf("the list with an absent dependency: %v", err)
	}

	want := []string{list[existing].ID}
	for i, task := range list {
		if i != refused && i != duplicate && i != existing {
			want = append(want, task.ID)
		}
	}
	var got []string
	leader.store.FSM.View(func(s *scheduler.State) {
		for _, task := range list {
			if s.Task(task.ID) != nil {
				got = append(got, task.ID)
			}
		}
		slices.SortFunc(got, func(a, b string) int { return cmp.Compare(s.Task(a).Order, s.Task(b).Order) })
	})
	if !slices.Equal(got, want) {
		t.Errorf("the tasks have the order %v, want %v", got, want)
	}
}
