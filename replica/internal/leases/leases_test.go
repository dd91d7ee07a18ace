package leases

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"farm/internal/api"
	"farm/scheduler"
	"farm/scheduler/record"
)

// link records the instructions for a worker.
type link struct {
	sent  []string
	ended error
}

func (l *link) End(why error) { l.ended = why }

func (l *link) Push(i *api.Instruction) {
	switch do := i.Do.(type) {
	case *api.Instruction_Assign:
		l.sent = append(l.sent, fmt.Sprint("assign ", do.Assign.Task, "/", do.Assign.Attempt))
	case *api.Instruction_Voided:
		l.sent = append(l.sent, fmt.Sprint("voided ", do.Voided.Task, "/", do.Voided.Attempt))
	case *api.Instruction_Settled:
		l.sent = append(l.sent, fmt.Sprint("settled ", do.Settled.Task, "/", do.Settled.Attempt))
	case *api.Instruction_Stop:
		l.sent = append(l.sent, fmt.Sprint("stop ", do.Stop.Task, "/", do.Stop.Attempt))
	}
}

// leader combines a SessionTable with a state.
type leader struct {
	t   *testing.T
	s   *scheduler.State
	r   *SessionTable
	now time.Time
}

var times = Times{Lease: 3 * time.Second, Grace: time.Second, Beat: 500 * time.Millisecond}

func newLeader(t *testing.T) *leader {
	s, err := scheduler.Load(record.MapRecords{})
	if err != nil {
		t.Fatal(err)
	}
	l := &leader{t: t, s: s, r: New(times), now: time.Unix(1000, 0)}
	l.step(&record.RaiseLevel{Level: record.NewestLevel})
	l.r.Lead(true, l.now)
	return l
}

func (l *leader) step(c record.Command) {
	l.t.Helper()
	if r := l.s.Step(c); r.Code != record.OK {
		l.t.Fatalf("%T: %v %s", c, r.Code, r.Detail)
	}
	l.r.SendEffects(l.s, l.s.Effects())
}

func (l *leader) attach(h *api.Hello) (*link, *Session) {
	l.t.Helper()
	k := &link{}
	x, err := l.r.Open(l.s, h, k, l.now)
	if err != nil {
		l.t.Fatal(err)
	}
	return k, x
}

// silent returns the lost workers, with the attempts that are blamed.
func (l *leader) silent() (out []string) {
	for _, c := range l.r.LostWorkers(l.s, l.now) {
		out = append(out, fmt.Sprint(c.Worker, "/", c.Incarnation, " ", c.Began, " ", c.Guess))
	}
	return out
}

func (l *leader) wantList(what string, got []string, want ...string) {
	l.t.Helper()
	if !slices.Equal(got, want) {
		l.t.Fatalf("%s: %q, want %q", what, got, want)
	}
}

func attemptRef(task string, attempt uint32) *api.AttemptRef {
	return &api.AttemptRef{Task: task, Attempt: attempt}
}

// startTwoAttempts returns a leader and a connected worker that has two slots and two attempts.
func startTwoAttempts(t *testing.T) (*leader, *link, *Session) {
	l := newLeader(t)
	l.step(&record.WorkerUp{Worker: "w", Incarnation: 1, Slots: 2})
	k, x := l.attach(&api.Hello{Worker: "w", Incarnation: 1})
	for _, id := range []string{"a", "b"} {
		l.step(&record.Submit{ID: id, Kind: record.Run, Retries: 1})
	}
	l.wantList("sent", k.sent, "assign a/1", "assign b/1")
	return l, k, x
}

func TestLeaseEnds(t *testing.T) {
	l, k, x := startTwoAttempts(t)
	x.RecordMessage(&api.FromWorker{Began: []*api.AttemptRef{attemptRef("a", 1)}}, l.now)
	l.now = l.now.Add(times.Lease)
	l.wantList("at the end of the lease", l.silent())
	l.now = l.now.Add(time.Millisecond)
	l.wantList("after it", l.silent(), "w/1 [{a 1}] false")
	l.wantList("while it is proposed", l.silent())
	lost := x.lostCommand("test")
	l.r.HandleOutcome(lost, errors.New("no leader"))
	l.wantList("after the proposal failed", l.silent(), "w/1 [{a 1}] false")
	l.step(lost)
	l.r.HandleOutcome(lost, nil)
	if !errors.Is(k.ended, ErrGivenUp) || len(l.r.Connections()) != 0 {
		t.Fatalf("the session ended with %v, %v are attached", k.ended, l.r.Connections())
	}
}

func TestBrokenStreamHasGrace(t *testing.T) {
	l, _, x := startTwoAttempts(t)
	x.StreamBroke(l.now)
	l.now = l.now.Add(times.Grace)
	l.wantList("at the end of grace", l.silent())
	l.now = l.now.Add(time.Millisecond)
	l.wantList("after it", l.silent(), "w/1 [] false")
}

func TestNewLeaderGivesALease(t *testing.T) {
	l, k, _ := startTwoAttempts(t)
	l.now = l.now.Add(time.Hour)
	l.r.Lead(true, l.now)
	if !errors.Is(k.ended, ErrNotLeader) {
		t.Fatalf("the session ended with %v", k.ended)
	}
	l.now = l.now.Add(times.Lease)
	l.wantList("within the lease", l.silent())
	l.now = l.now.Add(time.Millisecond)
	l.wantList("after it", l.silent(), "w/1 [] true")
	l.r.Lead(false, l.now)
	if _, err := l.r.Open(l.s, &api.Hello{Worker: "w", Incarnation: 1}, &link{}, l.now); !errors.Is(err, ErrNotLeader) {
		t.Fatalf("a node that does not lead takes a worker in: %v", err)
	}
}

// A worker that connects to a new leader can hold attempts that have not begun.
func TestWorkerConnectsToNewLeader(t *testing.T) {
	l, _, _ := startTwoAttempts(t)
	l.r.Lead(true, l.now)
	k, x := l.attach(&api.Hello{Worker: "w", Incarnation: 1,
		Holds: []*api.AttemptRef{attemptRef("a", 1), attemptRef("old", 4)}, Began: []*api.AttemptRef{attemptRef("old", 4)}})
	l.wantList("what it should not have, and then what it lacks", k.sent, "voided old/4", "assign b/1")
	l.wantList("nothing began", blamedAttempts(x))
	l.r.Lead(true, l.now)
	_, x = l.attach(&api.Hello{Worker: "w", Incarnation: 1,
		Holds: []*api.AttemptRef{attemptRef("a", 1), attemptRef("b", 1)}, Began: []*api.AttemptRef{attemptRef("b", 1)}})
	l.wantList("one began", blamedAttempts(x), "{b 1}")
}

func blamedAttempts(x *Session) (out []string) {
	for _, a := range x.lostCommand("test").Began {
		out = append(out, fmt.Sprint(a))
	}
	return out
}

// A late message about an earlier attempt does not affect the current one.
func TestLateMessages(t *testing.T) {
	l, k, x := startTwoAttempts(t)
	x.RecordMessage(&api.FromWorker{Began: []*api.AttemptRef{attemptRef("a", 1)}}, l.now)
	cmds, err := x.Commands(&api.FromWorker{Completes: []*api.Complete{{Task: "a", Attempt: 1, Ending: api.Ending_FAILURE, Took: 1e6, Outcome: &api.Outcome{}}}})
	if err != nil || len(cmds) != 1 {
		t.Fatalf("%v, %v", cmds, err)
	}
	l.step(cmds[0])
	l.wantList("sent", k.sent[2:], "settled a/1", "assign a/2")
	x.RecordMessage(&api.FromWorker{Began: []*api.AttemptRef{attemptRef("a", 1)}}, l.now)
	l.wantList("the first began", blamedAttempts(x))
	x.RecordMessage(&api.FromWorker{Began: []*api.AttemptRef{attemptRef("a", 2)}}, l.now)
	l.wantList("the second began", blamedAttempts(x), "{a 2}")
	x.RefuseReport(&record.Complete{Task: "a", Attempt: 1})
	l.wantList("a late report of the first is refused", blamedAttempts(x), "{a 2}")
}

func TestNewIncarnationReplacesSession(t *testing.T) {
	l, k, x := startTwoAttempts(t)
	x.RecordMessage(&api.FromWorker{Began: []*api.AttemptRef{attemptRef("b", 1)}}, l.now)
	if c := l.r.EndPreviousSession(&api.Hello{Worker: "w", Incarnation: 2}); c == nil || len(c.Began) != 1 || c.Incarnation != 1 {
		t.Fatalf("a new incarnation costs the old one %+v", c)
	}
	if !errors.Is(k.ended, ErrReplaced) {
		t.Fatalf("the session ended with %v", k.ended)
	}
	if c := l.r.EndPreviousSession(&api.Hello{Worker: "w", Incarnation: 2}); c != nil {
		t.Fatalf("there was no session, and it costs %+v", c)
	}
}

// The worker of a silent node is lost early. Other workers keep their whole lease.
func TestWorkerOfSilentNode(t *testing.T) {
	l := newLeader(t)
	l.r = New(Times{Lease: 3 * time.Second, Grace: time.Second, Beat: 100 * time.Millisecond, Dead: time.Second})
	l.r.Lead(true, l.now)
	dead := ""
	l.r.WatchNodes(func(node string) bool { return node == dead })
	for _, w := range []string{"a", "b"} {
		l.step(&record.WorkerUp{Worker: w, Incarnation: 1, Node: w, Slots: 1})
		l.attach(&api.Hello{Worker: w, Incarnation: 1, Node: w, Slots: 1})
	}
	l.now = l.now.Add(2 * time.Second)
	l.wantList("nodes that answer", l.silent())
	dead = "b"
	l.wantList("a silent node", l.silent(), "b/1 [] false")
	l.now = l.now.Add(10 * time.Second)
	l.r.AddSuspension(10 * time.Second)
	l.wantList("the leader stood still", l.silent())
}

// A worker stops a cancelled task even if it receives the task only after the cancellation.
func TestCancelledBeforeWorkerConnects(t *testing.T) {
	l, _, _ := startTwoAttempts(t)
	l.r.Lead(true, l.now)
	l.step(&record.Cancel{ID: "a"})
	l.step(&record.Cancel{ID: "b"})
	k, _ := l.attach(&api.Hello{Worker: "w", Incarnation: 1, Holds: []*api.AttemptRef{attemptRef("b", 1)}})
	l.wantList("instructions", k.sent, "assign a/1", "stop a/1", "stop b/1")
}

// A cancelled task that is revoked with an earlier task of its namespace gets no further attempt.
func TestRevokedCancelledTaskIsNotAssignedAgain(t *testing.T) {
	l := newLeader(t)
	l.step(&record.WorkerUp{Worker: "w", Incarnation: 1, Slots: 2})
	k, _ := l.attach(&api.Hello{Worker: "w", Incarnation: 1})
	for _, id := range []string{"a", "b"} {
		l.step(&record.Submit{ID: id, Kind: record.Run, Namespace: "n"})
	}
	l.step(&record.Cancel{ID: "b"})
	l.step(&record.Return{Worker: "w", Incarnation: 1, LacksNamespace: true, Attempts: []record.AttemptRef{{Task: "a", Number: 1}}})
	l.wantList("instructions", k.sent, "assign a/1", "assign b/1", "stop b/1", "voided b/1", "assign a/2")
}

// A worker can hold several attempts of one task. Each one that is not current must end.
func TestEachOldAttemptOfTaskIsVoided(t *testing.T) {
	l := newLeader(t)
	l.step(&record.WorkerUp{Worker: "w", Incarnation: 1, Slots: 2})
	l.step(&record.Submit{ID: "a", Kind: record.Run})
	l.step(&record.Return{Worker: "w", Incarnation: 1, LacksNamespace: true, Attempts: []record.AttemptRef{{Task: "a", Number: 1}}})
	holds := []*api.AttemptRef{attemptRef("a", 1), attemptRef("b", 1), attemptRef("a", 2), attemptRef("b", 2)}
	k, _ := l.attach(&api.Hello{Worker: "w", Incarnation: 1, Holds: holds})
	l.wantList("instructions", k.sent, "voided a/1", "voided b/1", "voided b/2")
}
