package scheduler

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"farm/internal/base/wire"
	"farm/internal/testutil/seeds"
	"farm/internal/testutil/tier"
	"farm/scheduler/internal/placement"
)

func newMachineState(t *testing.T) *securedState {
	s := newSecuredState(t)
	s.want(OK, "", &RaiseLevel{WorkerMachines})
	return s
}

func workerGrant(name string, namespaces, queues []string) Grant {
	return Grant{Name: name, Key: testKey(name), Role: RoleWorker, Namespaces: namespaces, Queues: queues, Handlers: allNames}
}

func machineUp(name string, has ...string) *WorkerUp {
	return &WorkerUp{Worker: name, Incarnation: 1, Slots: 100, Has: has}
}

// wantOn checks the worker that runs each task. An empty name means that the task is queued.
func (s *securedState) wantOn(worker string, ids ...string) {
	s.t.Helper()
	for _, id := range ids {
		t := s.state.Task(id)
		runsElsewhere := t.State == Running && t.Worker != worker
		if (t.State == Queued) != (worker == "") || runsElsewhere {
			s.t.Errorf("task %s is %v on %q, want %q", id, t.State, t.Worker, worker)
		}
	}
}

func TestMachinesNeedTheLevel(t *testing.T) {
	s := newSecuredState(t)
	s.want(Invalid, s.admin, &CreateToken{Grant: workerGrant("w", allNames, allNames)})
	s.want(Denied, s.admin, machineUp("m"))
}

func TestWhoMayStartMachines(t *testing.T) {
	s := newMachineState(t)
	mine, other := s.create(workerGrant("mine", allNames, allNames), 0), s.create(workerGrant("other", allNames, allNames), 0)
	handlers := s.create(Grant{Name: "handlers", Role: RoleWork, Queues: allNames, Handlers: allNames}, 0)
	for _, token := range []string{handlers,
		s.create(Grant{Name: "run", Role: RoleRun, Namespaces: allNames, Queues: allNames, Handlers: allNames}, 0),
		s.create(Grant{Name: "limited", Role: RoleAdmin, Namespaces: []string{"a"}, Queues: allNames, Handlers: allNames}, 0),
		s.create(Grant{Name: "node", Role: RoleNode}, 0),
	} {
		s.want(Denied, token, machineUp("m"))
	}
	s.want(OK, s.admin, machineUp("of-admin"))
	s.want(OK, mine, machineUp("m"))
	s.want(OK, mine, machineUp("m2"))
	s.want(OK, handlers, machineUp("h", "handler:h"))
	again := func(name string, has ...string) Command {
		return &WorkerUp{Worker: name, Incarnation: 2, Slots: 1, Has: has}
	}
	s.want(Denied, other, again("m"))
	s.want(Denied, handlers, again("m", "handler:h"))
	for _, c := range []Command{again("n1"), again("h"), again("of-admin"), again("x", "handler:h"), &WorkerUp{Worker: "x", Node: "n1", Slots: 1},
		&Submit{ID: "t", Kind: Run}, &DrainWorker{Worker: "m2"}, &WorkerLost{Worker: "m2", Incarnation: 1}} {
		s.want(Denied, mine, c)
	}
	s.want(OK, mine, again("m"))
}

func TestPatternsSelectTasks(t *testing.T) {
	s := newMachineState(t)
	submit := func(id, namespace, queue string, imports ...string) {
		o := &TaskOptions{Queue: queue}
		if len(imports) > 0 {
			o.Sharing = importing(imports, nil)
		}
		s.want(OK, s.admin, &Submit{ID: id, Kind: Run, Namespace: namespace, Options: o})
	}
	submit("own", "a1", "") // some tasks are older than the tokens
	submit("foreign", "b1", "")
	submit("private", "", "")
	sales, gpu := s.create(workerGrant("sales", []string{"a*"}, allNames), 0), s.create(workerGrant("gpu", allNames, []string{"gpu"}), 0)
	submit("imports-own", "", "", "a1")
	submit("imports-foreign", "a2", "", "a1", "b1")
	submit("queue", "", "gpu")
	s.want(OK, sales, machineUp("sales", placement.Bar(sales)))
	s.want(OK, gpu, machineUp("gpu"))
	s.wantOn("sales", "own", "imports-own")
	s.wantOn("gpu", "queue")
	s.wantOn("", "foreign", "private", "imports-foreign")
	if reason := s.state.WaitReasons().Of(s.state.Task("private")); !reason.Stuck || !strings.Contains(reason.Text, "a worker whose token applies to it") {
		t.Errorf("the task waits for %+v", reason)
	}

	// An attempt can ask for a further namespace, but cannot change one that it has not received.
	s.want(OK, sales, s.state.reportOf("own", Incomplete, &Access{Reads: []Stamp{{Namespace: "b2"}}}))
	s.wantOn("", "own")
	s.want(OK, sales, s.state.reportOf("imports-own", Success, &Access{Writes: []Write{writeOf("b3", 1)}}))
	wantRefusal(t, s.state.Task("imports-own"), Denied, "does not import")

	s.want(OK, "", machineUp("n1"))
	s.wantOn("n1", "own", "foreign", "private", "imports-foreign")
}

func TestForeignResultsStayAway(t *testing.T) {
	s := newMachineState(t)
	s.want(OK, s.create(workerGrant("b", []string{"b*"}, allNames), 0), machineUp("b"))
	s.want(OK, s.create(workerGrant("a", []string{"a*"}, allNames), 0), machineUp("a"))
	s.want(OK, s.admin, &OpenJob{ID: "j", Fold: "a-sum"})
	for _, name := range []string{"a", "b"} {
		s.want(OK, s.admin, &Submit{ID: name, Kind: Run, Namespace: name, Job: "j"})
		s.want(OK, s.admin, &Submit{ID: "after-" + name, Kind: Run, Namespace: "a-" + name, Options: &TaskOptions{Timing: Timing{After: []string{name}, AfterWhen: AllFinished}}})
		s.succeed(name)
	}
	s.wantOn("a", "after-a", foldID("a"))
	s.wantOn("", "after-b", foldID("b"))
	s.succeed(foldID("a"))
	s.wantOn("", foldID("b"))
	if !s.state.WaitReasons().Of(s.state.Task(foldID("b"))).Stuck {
		t.Error("the fold does not count as stuck")
	}
	s.want(OK, "", machineUp("n1"))
	s.wantOn("n1", "after-b", foldID("b"))
}

func TestForeignProductsStayAway(t *testing.T) {
	s := newMachineState(t)
	s.want(OK, "", &RaiseLevel{StagedJobs})
	job := func(id, queue string, earlier ...EarlierJob) {
		s.want(OK, s.admin, &OpenJob{ID: id, Earlier: earlier})
		s.want(OK, s.admin, &Submit{ID: id + ".0", Job: id, Kind: Run, Inputs: 1, Options: &TaskOptions{Queue: queue, Span: Span{Count: 1}}})
		s.want(OK, s.admin, &SealJob{ID: id, Inputs: 1})
	}
	s.want(OK, s.create(workerGrant("lab", allNames, []string{"lab"}), 0), machineUp("lab"))
	s.want(OK, s.create(workerGrant("office", allNames, []string{"office"}), 0), machineUp("office"))
	for _, name := range []string{"lab", "office"} {
		job(name, name)
		s.succeed(name + ".0")
		job("each-"+name, "lab", EarlierJob{ID: name, Use: FromEach})
		job("all-"+name, "lab", EarlierJob{ID: name, Use: FromAll})
		job("after-"+name, "lab", EarlierJob{ID: name, Use: AfterAll})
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
		token := s.create(workerGrant("w", allNames, []string{DefaultQueue}), 10*second)
		s.want(OK, token, machineUp("m1"))
		s.want(OK, token, machineUp("m2"))
		s.want(OK, s.admin, &Submit{ID: "t", Kind: Run, Namespace: "a"})
		if revoke {
			s.state.Step(&RemoveToken{token})
		} else {
			s.state.Advance(s.state.NextDeadline())
		}
		dismissed := count(s.state.Effects(), func(e Effect) bool { return e.Kind == WorkerDismissed })
		if x := s.state.Task("t"); dismissed != 2 || len(s.state.Workers()) > 0 || x.State != Queued || x.Attempt != 1 || x.Losses > 0 || s.state.settled()["w/m1"] != nil {
			t.Errorf("revoked: %v. %d workers are dismissed, %d are left, and the task is %+v", revoke, dismissed, len(s.state.Workers()), x)
		}
	}
}

func TestLimitOfLimitedWorkerTokens(t *testing.T) {
	s := newMachineState(t)
	var ids []string
	for i := range maxLimitedWorkerTokens {
		name := fmt.Sprint("m", i)
		ids = append(ids, s.create(workerGrant(name, []string{name}, allNames), 0))
		s.want(OK, ids[i], machineUp(name))
		s.want(OK, s.admin, &Submit{ID: name, Kind: Run, Namespace: name})
		s.wantOn(name, name)
	}
	more := &CreateToken{Grant: workerGrant("more", []string{"x"}, allNames)}
	s.want(Limit, s.admin, more)
	s.create(workerGrant("all", allNames, allNames), 0)
	s.want(OK, s.admin, &RemoveToken{ids[0]})
	s.want(OK, s.admin, more)
}

// randomGrants are the tokens of TestLimitedWorkersInRandomHistories.
var randomGrants = []Grant{
	workerGrant("all", allNames, allNames),
	workerGrant("spaces", []string{"n0", "n1"}, allNames),
	workerGrant("queues", allNames, []string{DefaultQueue, "q1"}),
	workerGrant("both", []string{"n1", "n2"}, []string{DefaultQueue, "q2"}),
}

// within implements the description of patterns in docs/workers.md, for the tokens in randomGrants.
func within(g *Grant, t *TaskRecord) bool {
	outside := func(patterns []string, name string) bool {
		return patterns[0] != "*" && !slices.Contains(patterns, name)
	}
	if len(t.Namespaces()) == 0 && g.Name == "spaces" && (t.Options == nil || !slices.Contains(t.Options.Needs, "handler:h")) {
		return false
	}
	return !(t.Kind == Run && outside(g.Queues, t.Options.queue())) && !slices.ContainsFunc(t.Namespaces(), func(name string) bool { return outside(g.Namespaces, name) })
}

// machineCommand returns a random command. Tokens come and go, and most workers belong to one.
func (g *traffic) machineCommand() Command {
	grant := randomGrants[g.rnd.IntN(len(randomGrants))]
	id := TokenID(grant.Name, grant.Key)
	switch {
	case g.one(8) && g.s.Token(id) == nil:
		return &CreateToken{grant, int64(g.rnd.IntN(3)) * 100 * second}
	case g.one(60):
		return &RemoveToken{id}
	case g.s.Level >= RenewedTokens && g.one(60):
		return &RenewToken{id}
	}
	c := g.command()
	if _, up := c.(*WorkerUp); up && !g.one(6) {
		return WithToken(id, c)
	}
	return c
}

// No worker gets a task or a result outside its token, no task waits while a worker could run it, and a state
// that is loaded in between continues in the same way.
func TestLimitedWorkersInRandomHistories(t *testing.T) {
	limited, barred := 0, 0
	for seed := range seeds.Range(12, 100) {
		s := newMachineState(t).state
		g := newTraffic(seed, s)
		g.share()
		twin := s.twin()
		for i := range 400 {
			now, c := g.advance(), g.machineCommand()
			again, err := DecodeCommand(wire.NewReader(c.AppendTo(nil)))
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
				if w := s.Worker(e.Worker); e.Kind == Assigned && e.Task.State == Running && e.Task.Attempt == e.Attempt && w.By != "" {
					limited++
					for _, id := range append([]string{e.Task.ID, e.Task.FoldOf}, e.Task.timing().After...) {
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
		*barred += len(t.barred())
		for _, w := range s.workers.list {
			permitted := w.By == "" || within(&s.Token(w.By).Grant, t) && !slices.Contains(t.barred(), w.By)
			if permitted && fitting(w, t) && !avoids(s, w, t) && s.canStart(t) && !w.Drain && !w.Silent() && w.Slots > 0 && w.Assigned() == 0 {
				return fmt.Errorf("task %s waits although worker %s is idle", t.ID, w.ID)
			}
		}
	}
	return checkReady(s)
}

// BenchmarkLimitedWorkerToken measures the creation or removal of a token beside many others and a full queue.
func BenchmarkLimitedWorkerToken(b *testing.B) {
	s := mustLoad(plainRecords{})
	for _, c := range []Command{&FoundCluster{"c"}, &RaiseLevel{WorkerMachines}, secureAtOnce} {
		s.Step(c)
	}
	for i := range maxLimitedWorkerTokens - 1 {
		s.Step(&CreateToken{Grant: workerGrant(fmt.Sprint("n", i), allNames, []string{fmt.Sprint("q", i)})})
	}
	for i := range MaxLive {
		s.Step(&Submit{ID: fmt.Sprint("t", i), Kind: Run})
	}
	g := workerGrant("last", allNames, []string{"q"})
	for b.Loop() {
		if s.Step(&RemoveToken{TokenID(g.Name, g.Key)}).Code != OK && s.Step(&CreateToken{Grant: g}).Code != OK {
			b.Fatal("the token was neither removed nor created")
		}
	}
}
