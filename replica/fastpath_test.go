package replica

import (
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"farm/internal/api"
	"farm/internal/chunk"
	"farm/internal/credential"
	"farm/internal/testutil/faketime"
	"farm/scheduler"
	"farm/scheduler/record"
	"farm/tasks"
)

// manualFastPath is a farm with the loop "l", whose program is "exe". Each of its two workers has a
// token and one member. The first superstep of round 2 has begun, and no worker answers it.
type manualFastPath struct {
	*securedCluster
	machine *credential.Token
	workers [2]manualMember
}

type manualMember struct {
	worker, namespace string
	assigned          <-chan *api.Assign
	reports           chan<- *api.Complete
}

func startManualFastPath(t *testing.T) *manualFastPath {
	c, ctx := startWithoutWork(newFakeCluster(t)), testContext(t)
	s := &manualFastPath{securedCluster: c, machine: c.token(tasks.TokenOptions{Role: tasks.RoleWorker})}
	for _, name := range []string{"a", "b", "foreign"} {
		c.must(c.admin.Namespace(name).Set(ctx, "text", strings.Repeat(name, 3e6)))
	}
	for i, name := range []string{"m0", "m1"} {
		w := &s.workers[i]
		w.worker = name
		w.assigned, w.reports = c.manualWorker(name, s.machine, "arch:arm64", "kind:program")
	}
	eventually(t, "both workers have joined", func() bool { return len(c.nodes[0].dispatch.Attached()) == 2 })
	admin := c.channel(0, &c.secret)
	_, err := api.NewPartsClient(admin).Put(ctx, &api.PutParts{Parts: [][]byte{[]byte("exe"), []byte("shared"), []byte("unused")}})
	c.must(err)
	program := &api.Attachments{Program: []*api.Executable{{Arch: "arm64", Content: manifestOfText("exe")}}, Shared: manifestOfText("shared")}
	loop := &api.OpenStep{Id: "l", Namespaces: []string{"a", "b"}, Rounds: 9, StoreEvery: 3600e9,
		Task: &api.Submit{Namespace: "a", Kind: "program", Needs: []string{"level:6"}, Attached: program, Work: &api.Work{Call: "T.F"}}}
	if r := (client{t, api.NewFarmClient(admin)}).call(&api.Call{Op: &api.Call_OpenStep{OpenStep: loop}}); r.Error != nil {
		t.Fatal(r.Error)
	}
	for range 2 { // round 1, and the tasks that open the fast-path run
		for i := range s.workers {
			w := &s.workers[i]
			a := <-w.assigned
			w.namespace = a.Namespace
			w.reports <- s.success(a)
		}
	}
	eventually(t, "the sprint begins", func() (begun bool) {
		c.nodes[0].store.FSM.View(func(state *scheduler.State) { begun = len(state.FastPaths(0)) == 1 })
		return begun
	})
	return s
}

func (s *manualFastPath) success(a *api.Assign) *api.Complete {
	c := &api.Complete{Task: a.Task, Attempt: a.Attempt, Epoch: a.Epoch, Ending: api.Ending_SUCCESS, Outcome: &api.Outcome{},
		Stretch: a.Step.GetStretch(), Draft: a.Step.GetDraft()}
	s.nodes[0].store.FSM.View(func(state *scheduler.State) { c.Base = state.Namespace(a.Namespace).Version })
	return c
}

func TestMachineGetsOnlyWhatItsFastPathNeeds(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		s, hashes := startManualFastPath(t), map[string][]byte{}
		for _, text := range []string{"exe", "shared", "unused"} {
			hashes[text] = manifestOfText(text).Hashes
		}
		s.nodes[0].store.FSM.View(func(state *scheduler.State) {
			for _, name := range []string{"a", "b", "foreign"} {
				state.StoredItems(name, 0, func(it record.Item, _ uint64) {
					if it.Manifest != nil {
						hashes[name] = chunk.Hashes(it.Manifest.Chunks[:1])
					}
				})
			}
		})
		if len(hashes) != 6 {
			t.Fatal("a namespace has no chunk")
		}
		parts := api.NewPartsClient(s.channel(0, s.machine))
		get := func(worker, name string) (*api.PartsFound, error) {
			return parts.Get(metadata.AppendToOutgoingContext(testContext(t), api.WorkerKey, worker), &api.GetParts{Hashes: hashes[name]})
		}
		for _, w := range s.workers {
			for name := range hashes {
				found, err := get(w.worker, name)
				s.must(err)
				isNeeded := name == w.namespace || name == "exe" || name == "shared"
				if got := len(found.Parts[0]) > 0; got != isNeeded {
					t.Errorf("the worker of %s gets the chunk of %s: %t", w.namespace, name, got)
				}
			}
		}
		s.must(s.attach("idle", s.machine, record.NewestLevel))
		if _, err := get("idle", "exe"); status.Code(err) != codes.PermissionDenied {
			t.Errorf("a worker without a member: %v", err)
		}
		if len(s.workers[0].assigned)+len(s.workers[1].assigned) > 0 {
			t.Error("the sprint has ended too early for this test")
		}
	})
}

func TestReportOfAFastPathBeyondALogEntryCostsOnlyTheStoreInterval(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		s := startManualFastPath(t)
		w := s.workers[0]
		a := <-w.assigned // the superstep has taken too long
		if a.Step.GetReportsSprint() == 0 {
			t.Fatalf("the worker gets %v", a)
		}
		c := s.success(a)
		c.Cause = oversized
		w.reports <- c
		var loop *record.StepInfo
		eventually(t, "the loop loses its stretch", func() bool {
			s.nodes[0].store.FSM.View(func(state *scheduler.State) { loop = state.StepInfo("l", nil) })
			return loop.Losses > 0 || loop.State != record.Running
		})
		const cause = "in one wave did not fit into the log at once: limit: the report of the attempt has more than"
		if loop.State != record.Running || !strings.Contains(loop.LastLoss, cause) {
			t.Errorf("the loop is %+v", loop)
		}
	})
}
