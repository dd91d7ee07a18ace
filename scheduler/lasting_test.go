package scheduler

import (
	"os"
	"slices"
	"strings"
	"testing"

	"farm/internal/chunk"
	"farm/internal/work/kinds"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

func TestEachCheckDecidesEachKind(t *testing.T) {
	for check, row := range lastingChecks {
		for kind, level := range row {
			if level == 0 || lastingNouns[kind] == "" {
				t.Errorf("check %d has no column for the kind %d (%s)", check, kind, lastingNouns[kind])
			}
		}
	}
	source, err := os.ReadFile("lasting.go")
	if err != nil {
		t.Fatal(err)
	}
	if strings.Contains(string(source), " exempt,\n") {
		t.Error("an exempt column lacks its reason")
	}
}

// loopInBank is a bank at level 9 with the loop "l" of the token ci, which is in its first round.
type loopInBank struct {
	*bank
	open *record.OpenStep
}

// newLoopInBank lets the loop call A.Tick. It brings a program unless that is empty.
func newLoopInBank(t *testing.T, program string, group ...string) *loopInBank {
	s := &loopInBank{newStepBank(t), &record.OpenStep{ID: "l", Group: group, Rounds: 3, Task: methodCall("", "", "A.Tick", program)}}
	s.want(record.OK, s.ci, s.open)
	return s
}

// leaveOnlyAMessage ends the parts of the round. The first one sends A.Pay to its own namespace.
func (s *loopInBank) leaveOnlyAMessage(id string) {
	s.t.Helper()
	first := s.open.Group[0]
	s.send(s.state.Head(first).ID, methodCall(id, first, "A.Pay", ""))
	for _, name := range s.open.Group[1:] {
		s.send(s.state.Head(name).ID)
	}
}

func (s *loopInBank) wantLoop(state record.TaskState, done uint64) {
	s.t.Helper()
	if x := s.state.StepInfo("l", nil); x.State != state || x.Done != done {
		s.t.Fatalf("the loop is %+v, want %v after %d rounds", x, state, done)
	}
}

// wantConflict checks that a command is refused with all the given words.
func (s *securedState) wantConflict(token string, c record.Command, words ...string) {
	s.t.Helper()
	r := mustLoad(s.state.settled()).Step(record.WithToken(token, c))
	for _, word := range words {
		if !strings.Contains(r.Detail, word) {
			s.t.Errorf("%T: the refusal %q lacks %q", c, r.Detail, word)
		}
	}
	s.want(record.Conflict, token, c)
}

// strandingCommands returns the commands after which the deployment of a bank cannot run A.Tick.
func strandingCommands() []record.Command {
	changed := deployCommand("acct-*", "v2", 1, "A.Pay", "A.Tick")
	changed.Changed = []string{"A.Tick"}
	typed := deployCommand("acct-*", "v2", 1, "B.Pay")
	typed.Deployment.Type, typed.Force = "B", true
	return []record.Command{deployCommand("acct-*", "v2", 1, "A.Pay"), changed, typed, &record.RemoveDeployment{Pattern: "acct-*"}}
}

func TestDeploymentRespectsARunningLoop(t *testing.T) {
	s := newLoopInBank(t, "", "acct-1")
	s.want(record.OK, "", &record.RaiseLevel{Level: since.LoopsAsCallers})
	for _, c := range strandingCommands() {
		s.wantConflict(s.ci, c, "loop l calls A.Tick", `"farm task cancel l"`) // rather than its waiting part
	}
	s.leaveOnlyAMessage("slow")
	renamed := deployCommand("acct-*", "v2", 1, "A.Pay", "A.Tock")
	s.wantConflict(s.ci, renamed, "loop l calls A.Tick")
	s.want(record.OK, s.ci, deployCommand("log", "v0", 0, "B.Add")) // another pattern

	s.want(record.OK, s.ci, &record.ChangeStep{ID: "l", Change: record.StopStep})
	s.want(record.OK, s.ci, renamed)
	s.send("slow")
	s.wantLoop(record.Cancelled, 1)
	s.want(record.NotFound, s.ci, s.open)
	s.open.Resume, s.open.Task = true, methodCall("", "", "A.Tock", "")
	s.want(record.OK, s.ci, s.open)
	s.send(s.state.Head("acct-1").ID)
	s.wantLoop(record.Running, 2)
}

func TestDeploymentThatStrandsALoop(t *testing.T) {
	for level, force := range map[uint64]bool{since.LoopsAsCallers - 1: false, since.LoopsAsCallers: true} {
		s := newLoopInBank(t, "", "acct-1")
		s.state.Step(&record.RaiseLevel{Level: level})
		s.leaveOnlyAMessage("slow")
		renamed := deployCommand("acct-*", "v2", 1, "A.Pay")
		renamed.Force = force
		s.want(record.OK, s.ci, renamed)
		s.send("slow")
		s.wantLoop(record.Failed, 1)
	}
}

func TestLoopsThatLetADeploymentPass(t *testing.T) {
	for name, prepare := range map[string]func(*loopInBank){
		"failed": func(s *loopInBank) { s.report(s.state.Head("acct-1").ID, record.Complete{Status: record.Permanent}) },
		"in its last round": func(s *loopInBank) {
			s.send(s.state.Head("acct-1").ID)
			s.send(s.state.Head("acct-1").ID)
			s.leaveOnlyAMessage("slow")
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newLoopInBank(t, "", "acct-1")
			s.want(record.OK, "", &record.RaiseLevel{Level: since.LoopsAsCallers})
			prepare(s)
			s.want(record.OK, s.ci, deployCommand("acct-*", "v2", 1, "A.Pay", "A.Tock"))
		})
	}
	s := newLoopInBank(t, "", "acct-1")
	s.want(record.OK, "", &record.RaiseLevel{Level: since.LoopsAsCallers})
	s.want(record.OK, s.ci, deployCommand("acct-*", "v2", 1, "A.Tick"))
	s.send(s.state.Head("acct-1").ID)
	s.wantProgram(s.state.Head("acct-1").ID, "v2")
}

func TestDeploymentRespectsTheProgramOfALoop(t *testing.T) {
	for _, c := range []struct {
		namespace, pattern string
		base               uint64
	}{{"acct-1", "acct-*", 1}, {"log", "log", 0}} {
		s := newLoopInBank(t, "v1", c.namespace)
		deploy := deployCommand(c.pattern, "v2", c.base, "A.Pay", "A.Tick")
		if r := mustLoad(s.state.settled()).Step(deploy); r.Code != record.OK {
			t.Errorf("at level 9, the deployment gets %+v", r)
		}
		s.want(record.OK, "", &record.RaiseLevel{Level: since.LoopsAsCallers})
		s.wantConflict(s.ci, deploy, "loop l brings other code", `"farm task cancel l"`)
		s.want(record.OK, s.ci, &record.ChangeStep{ID: "l", Change: record.StopStep})
		s.want(record.OK, s.ci, deploy)
		s.send(s.state.Head(c.namespace).ID)
		s.open.Resume, s.open.Task = true, methodCall("", "", "A.Tick", "")
		s.want(record.OK, s.ci, s.open)
		s.send(s.state.Head(c.namespace).ID)
		s.wantLoop(record.Running, 2)
	}
}

// newLoopOfParts returns a bank whose token web has a loop in two namespaces. Only the part in a0
// is live.
func newLoopOfParts(t *testing.T, lifetime int64) *loopInBank {
	s := &loopInBank{newStepBank(t), &record.OpenStep{ID: "l", Group: []string{"b0", "a0"}, Rounds: 3, Task: &record.Submit{Kind: record.Run}}}
	s.web = s.runner("old", lifetime, "a*", "b*")
	s.want(record.OK, s.web, s.open)
	s.send(s.state.Head("b0").ID)
	return s
}

func TestHandOverChecksLoops(t *testing.T) {
	s := newLoopOfParts(t, 0)
	toNarrow := &record.HandOverToken{From: s.web, To: s.runner("narrow", 0, "a*")}
	if r := mustLoad(s.state.settled()).Step(toNarrow); r.Code != record.OK {
		t.Errorf("at level 9, the hand-over gets %+v", r)
	}
	s.want(record.OK, "", &record.RaiseLevel{Level: since.LastingTokens})
	s.wantConflict(s.admin, toNarrow, "loop l", "b0", `"farm task cancel l"`)
	s.report(s.state.Head("a0").ID, record.Complete{Status: record.Permanent})
	s.wantConflict(s.admin, toNarrow, "loop l", "resume it")

	s.open.Resume = true
	s.want(record.OK, s.web, s.open)
	toNarrow.From = s.runner("wide", 0, "a*", "b*")
	s.want(record.OK, s.admin, &record.HandOverToken{From: s.web, To: toNarrow.From})
	s.send(s.state.Head("a0").ID)
	s.wantLoop(record.Running, 1)
	s.send(s.state.Head("b0").ID)
	s.wantConflict(s.admin, toNarrow, "loop l") // the inherited loop counts too

	s.want(record.OK, s.admin, &record.ChangeStep{ID: "l", Change: record.StopStep})
	s.send(s.state.Head("a0").ID)
	s.want(record.OK, s.admin, toNarrow)
	s.want(record.OK, s.admin, s.open)
	s.wantLoop(record.Running, 2)
}

func TestSuccessorOfALoopNeedsTheAllowance(t *testing.T) {
	s := newLoopInBank(t, "v0", "log")
	s.want(record.OK, "", &record.RaiseLevel{Level: since.LastingTokens})
	s.want(record.OK, s.ci, &record.RemoveDeployment{Pattern: "acct-*"})
	s.report(s.state.Head("log").ID, record.Complete{Status: record.Permanent})
	s.wantConflict(s.admin, &record.HandOverToken{From: s.ci, To: s.runner("plain", 0, "*")}, "loop l", "may not run programs")
}

func TestLoopsAndJobsKeepTheirExpiredTokens(t *testing.T) {
	for level, keeps := range map[uint64]bool{since.LastingTokens - 1: false, since.LastingTokens: true} {
		s := newLoopOfParts(t, 60*record.Second)
		part := s.state.Head("a0").ID
		s.report(part, record.Complete{Status: record.Permanent})
		mapper, idle := s.runner("mapper", 60*record.Second, "*"), s.runner("idle", 60*record.Second, "*")
		s.want(record.OK, mapper, &record.OpenJob{ID: "j", Fold: "sum"})
		s.state.Step(&record.RaiseLevel{Level: level})
		s.state.Advance(s.state.Clock + 2*record.ExpiredTokenRetention)
		s.runner("next", 0, "*") // a new token removes the outdated ones
		for token, want := range map[string]bool{s.web: keeps, mapper: keeps, idle: false} {
			if got := s.state.Token(token) != nil; got != want {
				t.Errorf("level %d: token %s is kept: %t", level, token, got)
			}
		}
		s.want(record.OK, s.admin, &record.Retry{ID: part})
		s.send(part)
		s.wantLoop(map[bool]record.TaskState{false: record.Failed, true: record.Running}[keeps], 1)
	}
}

func TestRestoredJobsAndStepsKeepTheRightsOfANode(t *testing.T) {
	for _, c := range []record.Command{&record.OpenJob{ID: "j", Fold: "sum"}, &record.OpenStep{ID: "s", Group: trio}} {
		s := newStepBank(t)
		s.want(record.OK, record.NodePrefix+"n1", c)
		restore := farmRestore(s.state.Today())
		restore.Member.Node = "other"
		if err := s.state.RestoreFarm(restore); err != nil {
			t.Fatal(err)
		}
		if r := s.state.PermitsNamespace(record.NodePrefix+"n1", "sum"); r.Code != record.OK {
			t.Errorf("%T: its tasks get %+v", c, r)
		}
	}
}

// Each kind of work holds a program of its own.
func TestLastingWorkUsesItsChunks(t *testing.T) {
	s := newStepBank(t)
	for _, program := range []string{"job", "loop", "schedule", "step", "task"} {
		s.want(record.OK, "", uploadOf(program))
	}
	s.want(record.OK, s.ci, deployCommand("acct-*", "v2", 1, "A.Pay"))
	s.want(record.OK, s.admin, &record.OpenJob{ID: "j", Work: string(kinds.Program), Attached: programOf("job")})
	s.want(record.OK, s.admin, &record.OpenStep{ID: "l", Group: trio[:1], Rounds: 2, Task: methodCall("", "", "A.Tick", "loop")})
	s.want(record.OK, s.admin, &record.PutSchedule{Name: "fee", CatchUp: record.CatchUpNone, Next: record.Second, Task: methodCall("", "log", "A.Tick", "schedule")})
	s.want(record.OK, s.admin, &record.OpenStep{ID: "s", Group: trio[1:]})
	s.want(record.OK, s.admin, &record.Submit{ID: "s-0", Namespace: "c1", Kind: record.Run, Step: "s"})
	s.want(record.OK, s.admin, &record.OpenStep{ID: "s", Group: trio[1:], Resume: true, Task: methodCall("", "", "A.Tick", "step")})
	s.want(record.OK, s.admin, methodCall("t", "other", "A.Tick", "task"))
	for program, user := range map[string]string{"v1": "deployment acct-*", "v2": "deployment acct-*", "job": "job j",
		"loop": "loop l", "schedule": "schedule fee", "step": "step s", "task": "task t"} {
		if got := s.state.usersOf(chunk.HashOf([]byte(program))); !slices.Contains(got, user) {
			t.Errorf("the users of the program %s are %q, want %s", program, got, user)
		}
	}
	var listed []lastingKind
	for w := range s.state.lastingWorkFor(forHolds) {
		listed = append(listed, w.kind)
	}
	listed = slices.Compact(listed)
	if len(listed) != int(lastingKinds) {
		t.Errorf("the list has only the kinds %v", listed)
	}
	if err := s.state.CheckRecords(neverStop); err != nil {
		t.Error(err)
	}
}
