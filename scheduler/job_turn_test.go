package scheduler

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"farm/internal/testutil/seeds"
	"farm/internal/work/kinds"
	"farm/internal/work/resources"
	"farm/scheduler/internal/access"
	"farm/scheduler/internal/active"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// lab is a farm with several users, whose tasks end in the order of their start.
type lab struct {
	state   *State
	t       testing.TB
	took    int64 // duration of each attempt
	tokens  map[string]string
	running []string
}

func newLab(t testing.TB, level uint64, slots uint32) *lab {
	s := newSecuredState(t)
	l := &lab{t: t, tokens: map[string]string{}}
	for _, name := range []string{"a", "b", "c"} {
		l.tokens[name] = s.create(access.AdminGrant(name, record.Fingerprint{}), 0)
	}
	l.state = s.state
	l.begin(level, slots)
	return l
}

func (l *lab) begin(level uint64, slots uint32) {
	l.state.Level, l.took = level, 100*record.Second
	l.state = mustLoad(l.state.settled())
	offer := record.Offer{Amounts: resources.Amounts{CPUs: slots, Counted: map[string]uint32{"licence": slots}}}
	has := append(slices.Clone(runsEverything), kinds.LevelCapability(since.RecordedSteps))
	slices.Sort(has)
	l.do(&record.WorkerUp{Worker: "w", Node: "w", Incarnation: 1, Slots: slots, Offer: offer, Has: slices.Compact(has)})
	l.do(&record.Submit{ID: "slow", Kind: record.Run}) // afterwards the worker gets no tasks in advance
	l.finish(1)
}

func (l *lab) wantNoStoredTurn() {
	l.t.Helper()
	for key := range l.state.settled() {
		if strings.HasPrefix(key, "Y/") {
			l.t.Error("a turn is still stored")
		}
	}
}

// do applies a command to the state, and to a copy that has just been loaded. Both must start the
// same tasks.
func (l *lab) do(c record.Command) {
	l.t.Helper()
	loaded := mustLoad(l.state.settled())
	l.state.Effects()
	if r := l.state.Step(c); r.Code != record.OK || loaded.Step(c) != r {
		l.t.Fatalf("%+v: %+v", c, r)
	}
	for _, e := range l.state.effects {
		if e.Kind == record.Assigned {
			l.running = append(l.running, e.Task.ID)
		}
	}
	if got, want := loaded.take(), l.state.take(); !slices.Equal(got, want) {
		l.t.Fatalf("%+v: effects %q, after loading %q", c, want, got)
	}
}

// submit opens a job with n tasks. The first letter of its ID is the user.
func (l *lab) submit(job string, n int, o record.TaskOptions) {
	l.t.Helper()
	token := l.tokens[job[:1]]
	l.do(record.WithToken(token, &record.OpenJob{ID: job}))
	for i := range n {
		l.do(record.WithToken(token, &record.Submit{ID: fmt.Sprint(job, ".", i), Job: job, Kind: record.Run, Options: &o}))
	}
}

// finish ends up to n tasks, and returns their first letters.
func (l *lab) finish(n int) (users string) {
	l.t.Helper()
	for ; n > 0 && len(l.running) > 0; n-- {
		x := l.state.Task(active.TakeFirst(&l.running))
		users += x.ID[:1]
		c := &record.Complete{Task: x.ID, Attempt: x.Attempt, Worker: x.Worker, Incarnation: x.Incarnation, Status: record.Success, Duration: l.took}
		if n := l.state.namespaces.Get(x.Namespace); n != nil {
			c.Epoch, c.BaseVersion = n.Epoch, n.Version
		}
		l.do(c)
	}
	return users
}

func cpus(n uint32) record.TaskOptions {
	return record.TaskOptions{Requires: &record.Requirements{Amounts: resources.Amounts{CPUs: n}}}
}

func TestJobsOfTokensTakeTurns(t *testing.T) {
	for _, c := range []struct {
		name     string
		level    uint64
		ann, bob record.TaskOptions
		want     string
	}{
		{"released", 3, record.TaskOptions{}, record.TaskOptions{}, "aaaaaabbb"},
		{"plain", 4, record.TaskOptions{}, record.TaskOptions{}, "abababaaa"},
		{"queues", 4, record.TaskOptions{Queue: "x"}, record.TaskOptions{Queue: "y"}, "abababaaa"},
		{"keys", 4, record.TaskOptions{Key: "k"}, record.TaskOptions{Key: "k"}, "abababaaa"},
		{"requests", 4, cpus(1), record.TaskOptions{}, "abababaaa"},
	} {
		l := newLab(t, c.level, 1)
		l.submit("a", 6, c.ann)
		l.submit("b", 3, c.bob)
		if got := l.finish(100); got != c.want {
			t.Errorf("%s: the order is %s, want %s", c.name, got, c.want)
		}
		l.wantNoStoredTurn()
	}
}

func TestTurnsBeginWithTheirLevel(t *testing.T) {
	l := newLab(t, 3, 1)
	l.submit("a", 5, record.TaskOptions{})
	l.submit("b", 2, record.TaskOptions{})
	before := l.finish(2)
	l.do(&record.RaiseLevel{Level: since.FairTokens})
	if got := before + " " + l.finish(100); got != "aa ababa" {
		t.Errorf("the order is %s", got)
	}
}

func TestTurnsKeepOtherOrders(t *testing.T) {
	l := newLab(t, 4, 1)
	l.submit("a1", 3, record.TaskOptions{})
	l.submit("a2", 1, record.TaskOptions{})
	l.do(&record.As{Token: l.tokens["c"], Command: &record.Submit{ID: "outside", Kind: record.Run}})
	l.submit("b", 1, record.TaskOptions{})
	l.do(&record.As{Token: l.tokens["a"], Command: &record.Submit{ID: "urgent", Job: "a2", Kind: record.Run, Priority: 1}})
	var order []string
	for len(l.running) > 0 {
		order = append(order, l.running[0])
		l.finish(1)
	}
	if want := []string{"a1.0", "urgent", "b.0", "a1.1", "a1.2", "a2.0", "outside"}; !slices.Equal(order, want) {
		t.Errorf("the order is %q, want %q", order, want)
	}
}

// A newcomer gets half of the slots and no more, however much the other user has run before.
func TestTurnsHaveNoMemory(t *testing.T) {
	l := newLab(t, 4, 4)
	l.submit("a", 60, record.TaskOptions{})
	l.finish(30)
	l.submit("b", 30, record.TaskOptions{})
	l.finish(4)
	if got := l.finish(20); strings.Count(got, "a") != 10 {
		t.Errorf("the order is %s", got)
	}
}

// A task that needs the whole worker gets its turn too, although the small tasks of another user
// were first.
func TestLargeRequirementGetsItsTurn(t *testing.T) {
	l := newLab(t, 4, 4)
	l.submit("a", 20, cpus(1))
	l.submit("b", 1, cpus(4))
	if got := l.finish(6); got != "aaaaba" {
		t.Errorf("the order is %s", got)
	}
}

// Whatever the jobs ask for, all their tasks run, and a loaded state decides the same after each
// command.
func TestTurnsInRandomHistories(t *testing.T) {
	for seed := range seeds.Range(10, 200) {
		rnd := rand.New(rand.NewPCG(seed, 4))
		l := newLab(t, []uint64{3, since.FairTokens, since.CommonTurns}[seed%3], 1+rnd.Uint32N(4))
		for i := range 8 {
			o := cpus(1 + rnd.Uint32N(l.state.Worker("w").Slots))
			if rnd.IntN(2) == 0 {
				o.Requires = nil
			}
			o.Queue, o.Key = []string{"", "q"}[rnd.IntN(2)], []string{"", "", "k", "l"}[rnd.IntN(4)]
			job := fmt.Sprintf("%c%d", 'a'+rnd.IntN(3), i)
			l.submit(job, 1+rnd.IntN(6), o)
			if l.state.Level >= since.JobLimits && rnd.IntN(3) == 0 {
				l.do(&record.LimitJob{ID: job, Concurrency: 1})
			}
			l.singles(strings.ToUpper(job)+"s", rnd.IntN(3), o)
			if i == 3 && l.state.Level < since.FairTokens {
				l.do(&record.RaiseLevel{Level: since.FairTokens})
			}
			l.finish(rnd.IntN(4))
		}
		l.finish(100)
		if l.state.tasks.Len() > 0 {
			t.Fatalf("seed %d: %d tasks never start", seed, l.state.tasks.Len())
		}
	}
}
