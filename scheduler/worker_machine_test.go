package scheduler

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"farm/internal/base/wire"
	"farm/internal/testutil/seeds"
	"farm/internal/testutil/tier"
	"farm/scheduler/internal/access"
	"farm/scheduler/internal/placement"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

func newMachineState(t *testing.T) *securedState {
	s := newSecuredState(t)
	s.want(record.OK, "", &record.RaiseLevel{Level: since.WorkerMachines})
	return s
}

func workerGrant(name string, namespaces, queues []string) record.Grant {
	return record.Grant{Name: name, Key: testKey(name), Role: record.RoleWorker, Namespaces: namespaces, Queues: queues, Handlers: allNames}
}

func machineUp(name string, has ...string) *record.WorkerUp {
	return &record.WorkerUp{Worker: name, Incarnation: 1, Slots: 100, Has: has}
}

// wantOn checks the worker that runs each task. An empty name means that the task is queued.
func (s *securedState) wantOn(worker string, ids ...string) {
	s.t.Helper()
	for _, id := range ids {
		t := s.state.Task(id)
		runsElsewhere := t.State == record.Running && t.Worker != worker
		if (t.State == record.Queued) != (worker == "") || runsElsewhere {
			s.t.Errorf("task %s is %v on %q, want %q", id, t.State, t.Worker, worker)
		}
	}
}

func TestMachinesNeedTheLevel(t *testing.T) {
	s := newSecuredState(t)
	s.want(record.Invalid, s.admin, &record.CreateToken{Grant: workerGrant("w", allNames, allNames)})
	s.want(record.Denied, s.admin, machineUp("m"))
}

func TestWhoMayStartMachines(t *testing.T) {
	s := newMachineState(t)
	mine, other := s.create(workerGrant("mine", allNames, allNames), 0), s.create(workerGrant("other", allNames, allNames), 0)
	handlers := s.create(record.Grant{Name: "handlers", Role: record.RoleWork, Queues: allNames, Handlers: allNames}, 0)
	for _, token := range []string{handlers,
		s.create(record.Grant{Name: "run", Role: record.RoleRun, Namespaces: allNames, Queues: allNames, Handlers: allNames}, 0),
		s.create(record.Grant{Name: "limited", Role: record.RoleAdmin, Namespaces: []string{"a"}, Queues: allNames, Handlers: allNames}, 0),
		s.create(record.Grant{Name: "node", Role: record.RoleNode}, 0),
	} {
		s.want(record.Denied, token, machineUp("m"))
	}
	s.want(record.OK, s.admin, machineUp("of-admin"))
	s.want(record.OK, mine, machineUp("m"))
	s.want(record.OK, mine, machineUp("m2"))
	s.want(record.OK, handlers, machineUp("h", "handler:h"))
	again := func(name string, has ...string) record.Command {
		return &record.WorkerUp{Worker: name, Incarnation: 2, Slots: 1, Has: has}
	}
	s.want(record.Denied, other, again("m"))
	s.want(record.Denied, handlers, again("m", "handler:h"))
	for _, c := range []record.Command{again("n1"), again("h"), again("of-admin"), again("x", "handler:h"), &record.WorkerUp{Worker: "x", Node: "n1", Slots: 1},
		&record.Submit{ID: "t", Kind: record.Run}, &record.DrainWorker{Worker: "m2"}, &record.WorkerLost{Worker: "m2", Incarnation: 1}} {
		s.want(record.Denied, mine, c)
	}
	s.want(record.OK, mine, again("m"))
}

func TestPatternsSelectTasks(t *testing.T) {
	s := newMachineState(t)
	submit := func(id, namespace, queue string, imports ...string) {
		o := &record.TaskOptions{Queue: queue}
		if len(imports) > 0 {
			o.Sharing = importing(imports, nil)
		}
		s.want(record.OK, s.admin, &record.Submit{ID: id, Kind: record.Run, Namespace: namespace, Options: o})
	}
	submit("own", "a1", "") // some tasks are older than the tokens
	submit("foreign", "b1", "")
	submit("private", "", "")
	sales, gpu := s.create(workerGrant("sales", []string{"a*"}, allNames), 0), s.create(workerGrant("gpu", allNames, []string{"gpu"}), 0)
	submit("imports-own", "", "", "a1")
	submit("imports-foreign", "a2", "", "a1", "b1")
	submit("queue", "", "gpu")
	s.want(record.OK, sales, machineUp("sales", placement.Bar(sales)))
	s.want(record.OK, gpu, machineUp("gpu"))
	s.wantOn("sales", "own", "imports-own")
	s.wantOn("gpu", "queue")
	s.wantOn("", "foreign", "private", "imports-foreign")
	if reason := s.state.WaitReasons().Of(s.state.Task("private")); !reason.Stuck || !strings.Contains(reason.Text, "a worker whose token applies to it") {
		t.Errorf("the task waits for %+v", reason)
	}

	// An attempt can ask for a further namespace, but cannot change one that it has not received.
	s.want(record.OK, sales, s.state.reportOf("own", record.Incomplete, &record.Access{Reads: []record.ContentVersion{{Namespace: "b2"}}}))
	s.wantOn("", "own")
	s.want(record.OK, sales, s.state.reportOf("imports-own", record.Success, &record.Access{Writes: []record.Write{writeOf("b3", 1)}}))
	wantRefusal(t, s.state.Task("imports-own"), record.Denied, "does not import")

	s.want(record.OK, "", machineUp("n1"))
	s.wantOn("n1", "own", "foreign", "private", "imports-foreign")
}

func TestForeignResultsStayAway(t *testing.T) {
	s := newMachineState(t)
	s.want(record.OK, s.create(workerGrant("b", []string{"b*"}, allNames), 0), machineUp("b"))
	s.want(record.OK, s.create(workerGrant("a", []string{"a*"}, allNames), 0), machineUp("a"))
	s.want(record.OK, s.admin, &record.OpenJob{ID: "j", Fold: "a-sum"})
	for _, name := range []string{"a", "b"} {
		s.want(record.OK, s.admin, &record.Submit{ID: name, Kind: record.Run, Namespace: name, Job: "j"})
		s.want(record.OK, s.admin, &record.Submit{ID: "after-" + name, Kind: record.Run, Namespace: "a-" + name, Options: &record.TaskOptions{Timing: record.Timing{After: []string{name}, AfterWhen: record.AllFinished}}})
		s.succeed(name)
	}
	s.wantOn("a", "after-a", record.FoldID("a"))
	s.wantOn("", "after-b", record.FoldID("b"))
	s.succeed(record.FoldID("a"))
	s.wantOn("", record.FoldID("b"))
	if !s.state.WaitReasons().Of(s.state.Task(record.FoldID("b"))).Stuck {
		t.Error("the fold does not count as stuck")
	}
	s.want(record.OK, "", machineUp("n1"))
	s.wantOn("n1", "after-b", record.FoldID("b"))
}

func TestForeignProductsStayAway(t *testing.T) {
	s := newMachineState(t)
	s.want(record.OK, "", &record.RaiseLevel{Level: since.StagedJobs})
	job := func(id, queue string, earlier ...record.EarlierJob) {
		s.want(record.OK, s.admin, &record.OpenJob{ID: id, Earlier: earlier})
		s.want(record.OK, s.admin, &record.Submit{ID: id + ".0", Job: id, Kind: record.Run, Inputs: 1, Options: &record.TaskOptions{Queue: queue, Span: record.Span{Count: 1}}})
		s.want(record.OK, s.admin, &record.SealJob{ID: id, Inputs: 1})
	}
	s.want(record.OK, s.create(workerGrant("lab", allNames, []string{"lab"}), 0), machineUp("lab"))
	s.want(record.OK, s.create(workerGrant("office", allNames, []string{"office"}), 0), machineUp("office"))
	for _, name := range []string{"lab", "office"} {
		job(name, name)
		s.succeed(name + ".0")
		job("each-"+name, "lab", record.EarlierJob{ID: name, Use: record.FromEach})
		job("all-"+name, "lab", record.EarlierJob{ID: name, Use: record.FromAll})
		job("after-"+name, "lab", record.EarlierJob{ID: name, Use: record.AfterAll})
	}
	s.wantOn("lab", "each-lab.0", "all-lab.0", "after-lab.0", "after-office.0")
	s.wantOn("", "each-office.0", "all-office.0")
	if why := s.state.WaitReasons().Of(s.state.Task("each-office.0")); !why.Stuck || !strings.Contains(why.Remedy, "earlier jobs") {
		t.Errorf("the stage waits for %+v", why)
	}
}

func TestMachinesEndWithTheirToken(t *testing.T) {
	for _, revoke := range []bool{true, false} {
		s := newMachineState(t)
		token := s.create(workerGrant("w", allNames, []string{record.DefaultQueue}), 10*record.Second)
		s.want(record.OK, token, machineUp("m1"))
		s.want(record.OK, token, machineUp("m2"))
		s.want(record.OK, s.admin, &record.Submit{ID: "t", Kind: record.Run, Namespace: "a"})
		if revoke {
			s.state.Step(&record.RemoveToken{ID: token})
		} else {
			s.state.Advance(s.state.NextDeadline())
		}
		dismissed := count(s.state.Effects(), func(e record.Effect) bool { return e.Kind == record.WorkerDismissed })
		if x := s.state.Task("t"); dismissed != 2 || len(s.state.Workers()) > 0 || x.State != record.Queued || x.Attempt != 1 || x.Losses > 0 || s.state.settled()["w/m1"] != nil {
			t.Errorf("revoked: %v. %d workers are dismissed, %d are left, and the task is %+v", revoke, dismissed, len(s.state.Workers()), x)
		}
	}
}

func TestLimitOfLimitedWorkerTokens(t *testing.T) {
	s := newMachineState(t)
	var ids []string
	for i := range access.MaxLimitedWorkerTokens {
		name := fmt.Sprint("m", i)
		ids = append(ids, s.create(workerGrant(name, []string{name}, allNames), 0))
		s.want(record.OK, ids[i], machineUp(name))
		s.want(record.OK, s.admin, &record.Submit{ID: name, Kind: record.Run, Namespace: name})
		s.wantOn(name, name)
	}
	more := &record.CreateToken{Grant: workerGrant("more", []string{"x"}, allNames)}
	s.want(record.Limit, s.admin, more)
	s.create(workerGrant("all", allNames, allNames), 0)
	s.want(record.OK, s.admin, &record.RemoveToken{ID: ids[0]})
	s.want(record.OK, s.admin, more)
}

// randomGrants are the tokens of TestLimitedWorkersInRandomHistories.
var randomGrants = []record.Grant{
	workerGrant("all", allNames, allNames),
	workerGrant("spaces", []string{"n0", "n1"}, allNames),
	workerGrant("queues", allNames, []string{record.DefaultQueue, "q1"}),
	workerGrant("both", []string{"n1", "n2"}, []string{record.DefaultQueue, "q2"}),
}

// within implements the description of patterns in docs/workers.md, for the tokens in randomGrants.
func within(g *record.Grant, t *record.Task) bool {
	outside := func(patterns []string, name string) bool {
		return patterns[0] != "*" && !slices.Contains(patterns, name)
	}
	if len(t.Namespaces()) == 0 && g.Name == "spaces" && (t.Options == nil || !slices.Contains(t.Options.Needs, "handler:h")) {
		return false
	}
	return !(t.Kind == record.Run && outside(g.Queues, t.Options.QueueName())) && !slices.ContainsFunc(t.Namespaces(), func(name string) bool { return outside(g.Namespaces, name) })
}

// machineCommand returns a random command. Tokens come and go, and most workers belong to one.
func (g *traffic) machineCommand() record.Command {
	grant := randomGrants[g.rnd.IntN(len(randomGrants))]
	id := record.TokenID(grant.Name, grant.Key)
	switch {
	case g.one(8) && g.s.Token(id) == nil:
		return &record.CreateToken{Grant: grant, Lifetime: int64(g.rnd.IntN(3)) * 100 * record.Second}
	case g.one(60):
		return &record.RemoveToken{ID: id}
	case g.s.Level >= since.RenewedTokens && g.one(60):
		return &record.RenewToken{ID: id}
	}
	c := g.command()
	if _, up := c.(*record.WorkerUp); up && !g.one(6) {
		return record.WithToken(id, c)
	}
	return c
}

// No worker gets a task or a result outside its token, no task waits while a worker could run it,
// and a state that is loaded in between continues in the same way.
func TestLimitedWorkersInRandomHistories(t *testing.T) {
	limited, barred := 0, 0
	for seed := range seeds.Range(12, 100) {
		s := newMachineState(t).state
		g := newTraffic(seed, s)
		g.share()
		twin := s.twin()
		for i := range 400 {
			now, c := g.advance(), g.machineCommand()
			again, err := record.DecodeCommand(wire.NewReader(c.AppendTo(nil)))
			if err != nil {
				t.Fatal(err)
			}
			s.Advance(now)
			twin.state.Advance(now)
			if r, other := s.Step(c), twin.state.Step(again); r != other {
				t.Fatalf("seed %d, step %d: %+v, but the twin answers %+v", seed, i, r, other)
			}
			twin.state.Effects()
			for _, e := range s.Effects() {
				if w := s.Worker(e.Worker); e.Kind == record.Assigned && e.Task.State == record.Running && e.Task.Attempt == e.Attempt && w.By != "" {
					limited++
					for _, id := range append([]string{e.Task.ID, e.Task.FoldOf}, e.Task.Timing().After...) {
						if x := s.Task(id); x != nil && !within(&s.Token(w.By).Grant, x) {
							t.Fatalf("seed %d, step %d: the worker of %s gets task %s, and with it %+v", seed, i, w.By, e.Task.ID, x)
						}
					}
				}
			}
			if err := checkMachinesAreUsed(s, &barred); err != nil {
				t.Fatalf("seed %d, step %d: %v", seed, i, err)
			}
			if g.one(15) {
				if err := twin.same(s); err != nil {
					t.Fatalf("seed %d, step %d: %v", seed, i, err)
				}
				twin = s.twin()
			}
		}
	}
	if expectsBars := HasUsualSeed() && tier.IsNightly; limited == 0 || (expectsBars && barred == 0) { // bars are rare
		t.Errorf("machines got %d tasks, and %d tasks were barred", limited, barred)
	}
}

func checkMachinesAreUsed(s *State, barred *int) error {
	for _, t := range candidates(s) {
		*barred += len(t.Barred())
		for _, w := range s.workers.All() {
			permitted := w.By == "" || (within(&s.Token(w.By).Grant, t) && !slices.Contains(t.Barred(), w.By))
			if permitted && fitting(w, t) && !avoids(s, w, t) && s.canStart(t) && !w.Drain && !w.Silent() && w.Slots > 0 && w.Assigned() == 0 {
				return fmt.Errorf("task %s waits although worker %s is idle", t.ID, w.ID)
			}
		}
	}
	return checkReady(s)
}

// BenchmarkLimitedWorkerToken measures the creation or removal of a token beside many others and a
// full queue.
func BenchmarkLimitedWorkerToken(b *testing.B) {
	s := mustLoad(plainRecords{})
	for _, c := range []record.Command{&record.FoundCluster{Cluster: "c"}, &record.RaiseLevel{Level: since.WorkerMachines}, secureAtOnce} {
		s.Step(c)
	}
	for i := range access.MaxLimitedWorkerTokens - 1 {
		s.Step(&record.CreateToken{Grant: workerGrant(fmt.Sprint("n", i), allNames, []string{fmt.Sprint("q", i)})})
	}
	for i := range record.MaxLive {
		s.Step(&record.Submit{ID: fmt.Sprint("t", i), Kind: record.Run})
	}
	g := workerGrant("last", allNames, []string{"q"})
	for b.Loop() {
		if s.Step(&record.RemoveToken{ID: record.TokenID(g.Name, g.Key)}).Code != record.OK && s.Step(&record.CreateToken{Grant: g}).Code != record.OK {
			b.Fatal("the token was neither removed nor created")
		}
	}
}
