package scheduler

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"

	"farm/internal/base/wire"
	"farm/internal/work/kinds"
	"farm/internal/work/resources"
	"farm/scheduler/internal/blobs"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// callBody returns the encoded api.Work that calls a method.
func callBody(method string) []byte { return wire.AppendString([]byte{2<<3 | 2}, method) }

// methodCall returns the call of a method. It brings a program unless that is empty.
func methodCall(id, namespace, method, program string) *record.Submit {
	c := &record.Submit{ID: id, Namespace: namespace, Kind: record.Run, Body: callBody(method), Options: workOptions(kinds.Program, nil)}
	if program != "" {
		c.Options.Attached = programOf(program)
	}
	return c
}

func deployCommand(pattern, program string, base uint64, methods ...string) *record.Deploy {
	d := record.Deployment{Pattern: pattern, Needs: []string{"kind:program"}, Attached: programOf(program), Methods: methods}
	return &record.Deploy{Deployment: d, Base: base}
}

// bank is a secured farm with one worker. The token ci has deployed the program "v1" to acct-*, and
// web can only use acct-1.
type bank struct {
	*securedState
	ci, web string
}

func newBank(t *testing.T) *bank {
	s := &bank{securedState: newSecuredState(t)}
	s.want(record.OK, "", &record.RaiseLevel{Level: since.Deployments})
	s.want(record.OK, "", &record.WorkerUp{Worker: "n1", Node: "n1", Incarnation: 1, Slots: 9, Has: runsEverything})
	s.ci = s.create(record.Grant{Name: "ci", Role: record.RoleRun, Namespaces: []string{"acct-*", "log"}, Queues: allNames, Allow: []string{"program"}}, 0)
	s.web = s.create(record.Grant{Name: "web", Role: record.RoleRun, Namespaces: []string{"acct-1"}, Queues: allNames}, 0)
	for _, program := range []string{"v0", "v1", "v2"} {
		s.want(record.OK, "", uploadOf(program))
	}
	s.want(record.OK, s.ci, deployCommand("acct-*", "v1", 0, "A.Pay", "A.Tick"))
	return s
}

// deployer creates a token like ci for one queue.
func (s *bank) deployer(name string, lifetime int64, queue string) string {
	s.t.Helper()
	return s.create(record.Grant{Name: name, Role: record.RoleRun, Namespaces: []string{"acct-*", "log"}, Queues: []string{queue}, Allow: []string{"program"}}, lifetime)
}

// report ends the running attempt of a task, in a state that has just been loaded. It returns the
// code with which the task has failed, or OK.
func (s *bank) report(id string, c record.Complete) record.Code {
	s.t.Helper()
	s.state = mustLoad(s.state.settled())
	x := s.state.Task(id)
	c.Task, c.Attempt, c.Worker, c.Incarnation, c.Epoch = id, x.Attempt, "n1", x.Incarnation, x.Epoch
	c.BaseVersion = s.state.namespaces.Get(x.Namespace).Version
	s.want(record.OK, "", &c)
	if err := s.state.CheckRecords(func() error { return nil }); err != nil {
		s.t.Error(err)
	}
	if code, _ := x.Refusal(); code != 0 {
		return code
	}
	return record.OK
}

func (s *bank) send(parent string, messages ...*record.Submit) record.Code {
	s.t.Helper()
	return s.report(parent, record.Complete{Status: record.Success, Submits: messages, Delta: record.Delta{Put: []record.Item{{Key: "sent", Value: []byte(parent)}}}})
}

func (s *bank) wantProgram(id, program string) {
	s.t.Helper()
	if got := s.state.AttachmentsOf(s.state.Task(id)); got == nil || !record.IsSameProgram(got.Program, programOf(program).Program) {
		s.t.Errorf("task %s does not run %s", id, program)
	}
}

func (s *bank) wantState(id string, state record.TaskState) {
	s.t.Helper()
	if got := s.state.Task(id).State; got != state {
		s.t.Errorf("task %s is %v, want %v", id, got, state)
	}
}

func timer(id, namespace string) *record.Submit {
	c := methodCall(id, namespace, "A.Tick", "")
	c.Delay = 3600 * record.Second
	return c
}

func TestDeployingNeedsTheLevel(t *testing.T) {
	s := newSecuredState(t)
	s.want(record.OK, "", &record.RaiseLevel{Level: since.Deployments - 1})
	s.want(record.OK, "", uploadOf("v1"))
	s.want(record.Invalid, s.admin, deployCommand("a*", "v1", 0, "A.Pay"))
	s.want(record.Invalid, s.admin, methodCall("t", "a", "A.Pay", ""))
}

func TestRightsToDeploy(t *testing.T) {
	s := newBank(t)
	caller := s.create(record.Grant{Name: "all", Role: record.RoleRun, Namespaces: allNames, Queues: allNames}, 0)
	s.want(record.Denied, caller, deployCommand("acct-*", "v2", 1, "A.Pay"))
	s.want(record.Denied, caller, &record.RemoveDeployment{Pattern: "acct-*"})
	s.want(record.Denied, s.ci, deployCommand("lo*", "v2", 0, "A.Pay"))
	s.want(record.OK, s.ci, deployCommand("log", "v2", 0, "A.Pay"))
	s.want(record.OK, s.admin, deployCommand("x*", "v2", 0, "A.Pay"))
	s.want(record.Denied, s.ci, &record.RemoveDeployment{Pattern: "x*"})
}

func TestCallNeedsOnlyItsNamespace(t *testing.T) {
	s := newBank(t)
	s.want(record.Denied, s.web, methodCall("foreign", "acct-2", "A.Pay", ""))
	s.want(record.Conflict, s.web, methodCall("other", "acct-1", "A.Pay", "v2"))
	s.want(record.NotFound, s.web, methodCall("typo", "acct-1", "A.Pax", ""))
	s.want(record.NotFound, s.ci, methodCall("nowhere", "log", "A.Pay", ""))
	granted := methodCall("granted", "acct-1", "A.Pay", "")
	granted.Options = workOptions(kinds.Program, nil, "grant:network")
	s.want(record.Conflict, s.web, granted)

	s.want(record.OK, s.web, methodCall("pay", "acct-1", "A.Pay", "v1"))
	if got := s.state.Task("pay").Requester(); got != s.ci {
		t.Errorf("the worker runs the call for %q, want %q", got, s.ci)
	}
	if code := s.send("pay", methodCall("in", "acct-2", "A.Pay", ""), methodCall("out", "log", "A.Pay", "")); code != record.OK {
		t.Fatalf("the messages were refused: %v", code)
	}
	s.wantProgram("out", "v1")
	s.want(record.Denied, s.web, &record.Cancel{ID: "in"})
	if code := s.send("in", methodCall("secret", "payroll", "A.Pay", "")); code != record.Denied {
		t.Errorf("a message beyond the patterns of the deploying token: %v, want %v", code, record.Denied)
	}
}

func TestMessagesOutliveTheDeployingToken(t *testing.T) {
	s := newBank(t)
	s.want(record.OK, s.admin, &record.RemoveToken{ID: s.ci})
	s.want(record.OK, s.web, methodCall("pay", "acct-1", "A.Pay", ""))
	if code := s.send("pay", methodCall("in", "acct-2", "A.Pay", "")); code != record.OK {
		t.Errorf("a message within the deployment: %v", code)
	}
	if code := s.send("in", methodCall("out", "log", "A.Pay", "")); code != record.Denied {
		t.Errorf("a message to another namespace: %v, want %v", code, record.Denied)
	}
}

// Within its pattern a deployment can reach no task, key or queue that its token cannot, also after
// a revocation.
func TestMessagesGiveTheDeployingTokenNoRights(t *testing.T) {
	changes := map[string]func(*record.Submit){
		"dependency": func(c *record.Submit) { c.Options.After, c.Options.AfterWhen = []string{"wages"}, record.AllFinished },
		"unique key": func(c *record.Submit) { c.Options.Unique = &record.UniqueKey{Key: "wages", While: record.WhileRunning} },
		"queue":      func(c *record.Submit) { c.Options.Queue = "gpu" },
	}
	for name, change := range changes {
		for _, revoked := range []bool{false, true} {
			if revoked && name == "queue" { // the farm forgets the queues of a revoked token
				continue
			}
			s := newBank(t)
			options := &record.TaskOptions{Unique: &record.UniqueKey{Key: "wages", While: record.WhileRunning}}
			s.want(record.OK, s.admin, &record.Submit{ID: "wages", Namespace: "payroll", Kind: record.Run, Options: options})
			narrow := s.deployer("narrow", 0, record.DefaultQueue)
			s.want(record.OK, narrow, deployCommand("acct-*", "v2", 1, "A.Pay"))
			if revoked {
				s.want(record.OK, s.admin, &record.RemoveToken{ID: narrow})
			}
			s.want(record.OK, s.web, methodCall("pay", "acct-1", "A.Pay", ""))
			message := methodCall("in", "acct-2", "A.Pay", "")
			change(message)
			if code := s.send("pay", message); code != record.Denied {
				t.Errorf("a message with a foreign %s (revoked: %v): %v, want %v", name, revoked, code, record.Denied)
			}
		}
	}
}

// wantMessageToLog checks that a new call can use the namespace log, which only the deploying token
// covers.
func (s *bank) wantMessageToLog() {
	s.t.Helper()
	s.want(record.OK, s.web, methodCall("pay", "acct-1", "A.Pay", ""))
	if code := s.send("pay", methodCall("out", "log", "A.Pay", "")); code != record.OK {
		s.t.Errorf("the deployment has lost the rights of its token: %v", code)
	}
}

func TestDeploymentKeepsItsExpiredToken(t *testing.T) {
	s := newBank(t)
	s.want(record.OK, s.deployer("brief", record.Second, "*"), deployCommand("acct-*", "v2", 1, "A.Pay"))
	s.state.Advance(s.state.Clock + 2*record.ExpiredTokenRetention)
	s.deployer("next", 0, "*") // a new token removes the outdated ones
	s.wantMessageToLog()
}

func TestHandOverOfTheDeployingToken(t *testing.T) {
	s := newBank(t)
	narrow := s.create(record.Grant{Name: "narrow", Role: record.RoleRun, Namespaces: []string{"acct-1"}, Queues: allNames, Allow: []string{"program"}}, 0)
	for _, unfit := range []string{narrow, s.runner("caller", 0, "*"), s.deployer("gpu", 0, "gpu")} {
		s.want(record.Conflict, s.admin, &record.HandOverToken{From: s.ci, To: unfit})
	}
	successor, last := s.deployer("heir", 0, "*"), s.deployer("last", 0, "*")
	s.want(record.OK, s.admin, &record.HandOverToken{From: s.ci, To: successor})
	s.want(record.OK, s.admin, &record.RemoveToken{ID: successor})
	s.want(record.OK, s.admin, &record.HandOverToken{From: s.runner("a", 0, "a"), To: s.runner("b", 0, "a")}) // it forgets the revoked successors without work
	s.want(record.OK, s.admin, &record.HandOverToken{From: successor, To: last})
	s.wantMessageToLog()
}

func TestHandOverOfACallingToken(t *testing.T) {
	s := newBank(t)
	s.want(record.OK, s.web, timer("timer", "acct-1"))
	s.want(record.OK, s.web, &record.PutSchedule{Name: "fee", CatchUp: record.CatchUpNone, Next: record.Second, Task: methodCall("", "acct-1", "A.Tick", "")})
	s.want(record.Conflict, s.admin, &record.HandOverToken{From: s.web, To: s.runner("other", 0, "acct-2")})
	s.want(record.OK, s.admin, &record.HandOverToken{From: s.web, To: s.runner("heir", 0, "acct-1")})
}

func TestOnlyTheErrorOfAnImmediateCallIsAnAnswer(t *testing.T) {
	s := newBank(t)
	dated := methodCall("dated", "acct-3", "A.Tick", "")
	dated.Options.At = s.state.Today() + 3600*record.Second
	s.want(record.OK, s.admin, methodCall("sender", "acct-1", "A.Pay", ""))
	s.send("sender", methodCall("message", "acct-1", "A.Pay", ""))
	s.want(record.OK, s.admin, timer("delayed", "acct-2"))
	s.want(record.OK, s.admin, dated)
	s.want(record.OK, s.admin, methodCall("immediate", "acct-4", "A.Pay", ""))
	s.want(record.OK, s.admin, &record.PutSchedule{Name: "fee", CatchUp: record.CatchUpNone, Next: record.Second, Task: methodCall("", "acct-5", "A.Tick", "")})
	s.want(record.OK, s.admin, &record.ChangeSchedule{Name: "fee", Change: record.RunNow, ID: "1"})
	s.state.Advance(s.state.Clock + 3600*record.Second)
	for _, id := range []string{"message", "delayed", "dated", "immediate", record.RunID("fee", "1")} {
		s.report(id, record.Complete{Status: record.Failure, Cause: kinds.ReturnedError + ": no money"})
		if parked := s.state.Task(id).Parked(); parked != (id != "immediate") {
			t.Errorf("task %s is parked: %v", id, parked)
		}
	}
}

func TestMessageToUnknownMethodFailsItsSender(t *testing.T) {
	s := newBank(t)
	s.want(record.OK, s.web, methodCall("pay", "acct-1", "A.Pay", ""))
	if code := s.send("pay", methodCall("lost", "acct-2", "A.Pax", "")); code != record.NotFound {
		t.Errorf("the sender has ended with %v, want %v", code, record.NotFound)
	}
	if s.state.Namespace("acct-1") != nil {
		t.Error("the sender has changed its namespace")
	}
}

func TestEarlierWorkRunsTheDeployedCode(t *testing.T) {
	s := newBank(t)
	s.want(record.OK, s.admin, &record.PutSchedule{Name: "fee", CatchUp: record.CatchUpNone, Next: record.Second, Task: methodCall("", "old-3", "A.Tick", "v0")})
	s.want(record.OK, s.admin, methodCall("first", "old-1", "A.Pay", "v0"))
	s.send("first", timer("timer", "old-1"), methodCall("failed", "old-2", "A.Pay", ""), methodCall("running", "old-4", "A.Pay", ""))
	s.report("failed", record.Complete{Status: record.Permanent})
	s.want(record.OK, s.admin, methodCall("newer", "old-1", "A.Pay", "v2"))
	if got := s.state.MessageWithOtherProgram(s.state.Task("newer")); got != "timer" {
		t.Errorf("the message with other code is %q, want the timer", got)
	}
	before := *s.state.Task("running")

	deploy := deployCommand("old-*", "v2", 0, "A.Pay", "A.Tick")
	deploy.Deployment.Requires = &record.Requirements{Amounts: resources.Amounts{CPUs: 1}}
	s.want(record.OK, "", &record.WorkerOffers{Worker: "n1", Incarnation: 1, Offer: record.Offer{Amounts: resources.Amounts{CPUs: 9}}})
	s.want(record.OK, s.admin, deploy)
	s.want(record.Stale, "", &record.Complete{Task: "running", Attempt: before.Attempt, Worker: "n1", Incarnation: 1, Epoch: before.Epoch, Status: record.Success})
	s.want(record.OK, s.admin, &record.Retry{ID: "failed"})
	s.want(record.OK, s.admin, &record.ChangeSchedule{Name: "fee", Change: record.RunNow, ID: "1"})
	for _, id := range []string{"timer", "failed", "running", record.RunID("fee", "1")} {
		s.wantProgram(id, "v2")
		if r := s.state.Task(id).Requirements(); r == nil || r.CPUs != 1 {
			t.Errorf("task %s asks for %v, want the CPU of the deployment", id, r)
		}
	}
}

func TestDeployDoesNotStrandWaitingCalls(t *testing.T) {
	s := newBank(t)
	s.want(record.OK, s.web, timer("timer", "acct-1"))
	s.want(record.Conflict, s.ci, deployCommand("acct-*", "v2", 1, "A.Pay"))
	changed := deployCommand("acct-*", "v2", 1, "A.Pay", "A.Tick")
	changed.Changed = []string{"A.Tick"}
	s.want(record.Conflict, s.ci, changed)
	s.want(record.OK, s.web, &record.Cancel{ID: "timer"})
	s.want(record.OK, s.web, &record.PutSchedule{Name: "fee", CatchUp: record.CatchUpNone, Next: record.Second, Task: methodCall("", "acct-1", "A.Tick", "")})
	s.want(record.Conflict, s.ci, changed)
	changed.Force = true
	s.want(record.OK, s.ci, changed)
	s.want(record.Duplicate, s.ci, changed)
	s.want(record.Conflict, s.ci, deployCommand("acct-*", "v0", 1, "A.Pay", "A.Tick"))

	s.want(record.OK, s.web, &record.Retry{ID: "timer"})
	s.want(record.Conflict, s.ci, &record.RemoveDeployment{Pattern: "acct-*"})
	s.want(record.OK, s.ci, &record.RemoveDeployment{Pattern: "acct-*", Force: true})
	s.wantState("timer", record.Cancelled)
	s.want(record.NotFound, s.web, &record.Retry{ID: "timer"})
	if s.state.blobs.Files.Bytes() != 0 {
		t.Errorf("the farm still holds %d bytes of programs", s.state.blobs.Files.Bytes())
	}
}

func TestDeploymentKeepsItsLastVersions(t *testing.T) {
	s := newBank(t)
	for base := uint64(1); base < 300; base++ { // beyond the numbers of one byte
		s.want(record.OK, s.ci, deployCommand("acct-*", fmt.Sprint("v", base%2*2), base, "A.Pay"))
	}
	s.state = mustLoad(s.state.settled())
	kept := s.state.Versions("acct-*")
	if len(kept) != record.KeptVersions || kept[0].Version != 291 {
		t.Errorf("%d versions from %d are kept", len(kept), kept[0].Version)
	}
	if got := s.state.DeploymentOf("acct-1").Version; got != 300 {
		t.Errorf("the present version is %d", got)
	}
	if got := s.state.blobs.Files.References(blobs.ValueID(manifestOf("v1"))); got != 0 {
		t.Errorf("the first program has %d references", got)
	}
}

func TestRemovedNamespaceEndsItsTimers(t *testing.T) {
	s := newBank(t)
	s.want(record.OK, s.admin, methodCall("open", "acct-1", "A.Pay", ""))
	s.send("open", timer("own", "acct-1"))
	s.want(record.OK, s.admin, methodCall("close", "acct-1", "A.Pay", ""))
	s.want(record.OK, s.admin, methodCall("other", "acct-2", "A.Pay", ""))
	s.send("other", timer("foreign", "acct-1"))
	last := []*record.Submit{methodCall("again", "acct-1", "A.Tick", ""), methodCall("rest", "acct-2", "A.Pay", "")}
	s.report("close", record.Complete{Status: record.Success, Removes: true, Submits: last})
	for id, state := range map[string]record.TaskState{"close": record.Succeeded, "own": record.Cancelled, "again": record.Cancelled, "foreign": record.Queued, "rest": record.Running} {
		s.wantState(id, state)
	}
	if s.state.namespaces.Get("acct-1").Exists() {
		t.Error("the namespace still exists")
	}
}

// The oracle tries every name that is short enough to decide the question.
func TestOverlapOfPatterns(t *testing.T) {
	names := []string{""}
	for i := 0; len(names[i]) < 8; i++ {
		names = append(names, names[i]+"a", names[i]+"b")
	}
	rnd := rand.New(rand.NewPCG(1, 1))
	pattern := func() (string, *regexp.Regexp) {
		text := make([]byte, 1+rnd.IntN(4))
		for i := range text {
			text[i] = "ab*"[rnd.IntN(3)]
		}
		return string(text), regexp.MustCompile("^" + strings.ReplaceAll(string(text), "*", ".*") + "$")
	}
	for range 500 {
		a, inA := pattern()
		b, inB := pattern()
		want := slices.ContainsFunc(names, func(name string) bool { return inA.MatchString(name) && inB.MatchString(name) })
		if got := overlap(a, b); got != want {
			t.Errorf("%s and %s overlap: %v, want %v", a, b, got, want)
		}
		if record.Matches(a, b) && slices.ContainsFunc(names, func(name string) bool { return inB.MatchString(name) && !inA.MatchString(name) }) {
			t.Errorf("a token for %s could deploy to %s", a, b)
		}
	}
}

// BenchmarkDeployOverTimers measures how long a farm at its limits waits for a new version, and for
// the loading of its state.
func BenchmarkDeployOverTimers(b *testing.B) {
	s := mustLoad(plainRecords{})
	step := func(c record.Command) {
		if r := s.Step(c); r.Code != record.OK {
			b.Fatalf("%T: %s", c, r.Detail)
		}
	}
	step(&record.RaiseLevel{Level: since.Deployments})
	step(uploadOf("v0"))
	step(uploadOf("v1"))
	var methods []string
	for i := range record.MaxDeployedMethods - 1 {
		methods = append(methods, fmt.Sprintf("A.M%03d", i))
	}
	methods = append(methods, "A.Tick")
	step(deployCommand("user-*", "v0", 0, methods...))
	step(deployCommand("service0-*", "v1", 0, methods...))
	for i := 1; i < record.MaxDeployments-1; i++ {
		step(deployCommand(fmt.Sprintf("service%d-*", i), "v0", 0, methods...))
	}
	for i := range record.MaxLive - 1 {
		step(timer(fmt.Sprint("t", i), fmt.Sprint("user-", i/10)))
	}
	s.Settle()
	deploy := func(label string) func(*testing.B) {
		return func(b *testing.B) {
			for b.Loop() {
				version := s.DeploymentOf("user-1").Version
				c := deployCommand("user-*", fmt.Sprint("v", version%2), version, methods...)
				if label != "" {
					c.Deployment.Needs = append(c.Deployment.Needs, fmt.Sprint(label, version))
				}
				step(c)
			}
		}
	}
	b.Run("code", deploy(""))
	b.Run("labels", deploy("label:version="))
	b.Run("load", func(b *testing.B) {
		for b.Loop() {
			mustLoad(s.rec)
		}
	})
}
