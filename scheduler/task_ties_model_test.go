package scheduler

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"farm/internal/base/wire"
	"farm/internal/testutil/tier"
)

// tieModel plays methods and an operator. It knows from their acts alone which timers and replies may run.
type tieModel struct {
	t     *testing.T
	rnd   *rand.Rand
	s     *State
	twin  *twin
	ids   []string
	tied  map[string]*modelTie // by the ID of the timer or reply
	ended map[string]bool      // requests whose reply has started
	seen  map[string]int       // how often each case has occurred
}

type modelTie struct {
	namespace, name, request string
	wanted                   bool // it has not succeeded, and neither its object nor the operator has removed it
}

func (m *tieModel) one(in int) bool   { return m.rnd.IntN(in) == 0 }
func (m *tieModel) namespace() string { return fmt.Sprint("acct-", m.rnd.IntN(3)) }

func (m *tieModel) newID(prefix string) string {
	m.ids = append(m.ids, fmt.Sprint(prefix, len(m.ids)))
	return m.ids[len(m.ids)-1]
}

// end marks the timer with a name as unwanted, or all timers and replies of the namespace if the name is empty.
func (m *tieModel) end(namespace, name string) {
	for _, x := range m.tied {
		isMeant := name == "" || x.name == name
		if x.namespace == namespace && isMeant {
			x.wanted = false
		}
	}
}

// both changes the state and its twin, and follows the effects.
func (m *tieModel) both(change func(*State)) {
	change(m.s)
	change(m.twin.state)
	for _, e := range m.s.effects {
		removes := e.Kind == TaskEnded && e.Task.Kind != Run && e.Task.State == Succeeded
		if removes {
			m.end(e.Task.Namespaces()[0], "")
			m.seen[fmt.Sprint("removal of kind ", e.Task.Kind)]++
		}
	}
	if own, other := m.s.take(), m.twin.state.take(); !slices.Equal(own, other) {
		m.t.Fatalf("the effects are %q, but those of a loaded state %q", own, other)
	}
	m.check()
}

func (m *tieModel) apply(c Command) (r Result) {
	m.both(func(s *State) {
		decoded, err := DecodeCommand(wire.NewReader(c.AppendTo(nil)))
		if err != nil {
			m.t.Fatal(err)
		}
		r = s.Step(decoded)
	})
	return r
}

func (m *tieModel) check() {
	for _, t := range m.s.runningWhere(func(*TaskRecord) bool { return true }) {
		switch x := m.tied[t.ID]; {
		case m.ended[t.ID]:
			m.t.Fatalf("the request %s runs after its reply", t.ID)
		case x == nil:
		case !x.wanted:
			m.t.Fatalf("task %s runs although it was ended", t.ID)
		case x.request != "":
			m.checkRequest(x.request)
		}
	}
}

// checkRequest checks a request whose reply runs.
func (m *tieModel) checkRequest(id string) {
	switch request := m.s.Task(id); {
	case request == nil && m.ended[id]:
		m.t.Fatalf("the outcome of %s has changed", id)
	case request == nil:
		m.seen["reply to a removed request"]++
	case !request.State.Final(), request.parked():
		m.t.Fatalf("the reply runs, but %s is %v: %q", id, request.State, request.Causes)
	default:
		m.ended[id] = true
		verdict, _ := request.Verdict()
		m.seen[fmt.Sprint("reply to a request that is ", request.State, " ", verdict)]++
	}
}

// success returns the successful report of a random running task, or nil.
func (m *tieModel) success() (*TaskRecord, *Complete) {
	running := m.s.runningWhere(func(t *TaskRecord) bool { return m.s.Head(t.Namespace) == t })
	if len(running) == 0 {
		return nil, nil
	}
	t := running[m.rnd.IntN(len(running))]
	return t, &Complete{Task: t.ID, Attempt: t.Attempt, Worker: "n1", Incarnation: 1, Epoch: t.Epoch, Status: Success,
		BaseVersion: m.s.namespaces.get(t.Namespace).Version}
}

func (m *tieModel) report(c *Complete) {
	if x := m.tied[c.Task]; x != nil && c.Status == Success {
		x.wanted = false
	}
	m.apply(c)
	if t := m.s.Task(c.Task); c.Status == Success && t.State != Succeeded {
		m.t.Fatalf("task %s is %v: %q", t.ID, t.State, t.Causes)
	}
}

func (m *tieModel) runMethod() {
	t, c := m.success()
	switch {
	case t == nil:
		return
	case t.Cancelling && m.one(2):
		c.Status = Stopped
	case m.one(3):
		c.Status, c.Cause = Failure, []string{declined, "call: panic"}[m.rnd.IntN(2)]
	default:
		for range []int{0, 0, 0, 1, 1, 2}[m.rnd.IntN(6)] {
			m.send(t, c)
		}
		for i := 0; t.Parent == "" && t.Order%8 == 0 && i < 3*fewCalls; i++ { // a removal then needs portions
			m.send(t, c)
		}
		c.Removes = m.one(15)
		if c.Removes {
			m.end(t.Namespace, "")
		} else {
			c.Delta.Put = []Item{{Key: "last", Value: []byte(t.ID)}}
		}
	}
	reply := m.tied[t.ID+"r"]
	isUnheard := reply != nil && !reply.wanted && c.Status == Failure
	m.report(c)
	if isUnheard && !t.parked() {
		m.t.Fatalf("nobody hears the error of %s", t.ID)
	}
}

func (m *tieModel) send(t *TaskRecord, c *Complete) {
	root, _, _ := strings.Cut(t.ID, "/")
	id, name := m.newID(root+"/"), fmt.Sprint("timer", m.rnd.IntN(2))
	switch m.rnd.IntN(6) {
	case 0:
		m.end(t.Namespace, name)
		c.Timers = append(c.Timers, TimerChange{Name: name})
	case 1, 2:
		m.end(t.Namespace, name)
		c.setTimer(id, t.Namespace, name).Delay = m.rnd.Int64N(3) * second
		m.tied[id] = &modelTie{namespace: t.Namespace, name: name, wanted: true}
	default:
		c.ask(id, t.Namespace, m.namespace()).Options.Within = m.rnd.Int64N(2) * 5 * second
		m.tied[id+"r"] = &modelTie{namespace: t.Namespace, request: id, wanted: true}
		m.ids = append(m.ids, id+"r")
	}
}

func (m *tieModel) step() {
	passed, starves := m.rnd.Int64N(second), m.one(3)
	m.both(func(s *State) {
		s.Advance(s.Clock + passed)
		if starves {
			s.useUpPortions()
		}
	})
	id := m.ids[len(m.ids)-1-m.rnd.IntN(min(len(m.ids), 20))]
	switch k := m.rnd.IntN(50); {
	case k < 5:
		m.apply(methodCall(m.newID("c"), m.namespace(), "A.Pay", ""))
	case k < 6:
		m.apply(&Submit{ID: m.newID("drop"), Namespace: m.namespace(), Kind: Drop})
	case k < 7:
		m.apply((&Access{Writes: []Write{{Namespace: m.namespace(), Drop: true}}}).CommitTask(m.newID("commit")))
	case k < 10:
		m.apply(&Cancel{ID: id})
	case k < 18:
		m.apply(&Retry{ID: id})
	case k < 22:
		if m.apply(&PurgeTask{ID: id}).Code == OK && m.tied[id] != nil {
			m.tied[id].wanted = false
		}
	default:
		m.runMethod()
	}
	if len(m.s.pending.cancelled.list) > 0 {
		m.seen["removal in portions"]++
	}
	if m.one(10) {
		if err := m.twin.same(m.s); err != nil {
			m.t.Fatal(err)
		}
		m.twin = m.s.twin()
	}
}

// repair retries everything, and lets each attempt succeed. Then each wanted timer and reply must have run.
func (m *tieModel) repair() {
	for range 4 {
		m.both(func(s *State) { s.Advance(s.Clock + 3*second) })
		for _, id := range m.ids {
			m.apply(&Retry{ID: id})
		}
		for t, c := m.success(); t != nil; t, c = m.success() {
			m.report(c)
		}
	}
	for id, x := range m.tied {
		if x.wanted {
			m.t.Fatalf("task %s has never run: %+v", id, m.s.Task(id))
		}
	}
	for _, prefix := range []string{"ot/", "on/", "q/"} {
		m.s.rec.Scan(prefix, "", func(key string, _ []byte) bool {
			m.t.Errorf("the record %q is left", key)
			return false
		})
	}
}

func TestTiesFollowTheModel(t *testing.T) {
	tier.Gate(t)
	seen := map[string]int{}
	for seed := range uint64(20) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			s := newTiedBank(t).state
			m := &tieModel{t: t, rnd: rand.New(rand.NewPCG(seed, 1)), s: s, twin: s.twin(), ids: []string{"none"},
				tied: map[string]*modelTie{}, ended: map[string]bool{}, seen: seen}
			for range 300 {
				m.step()
			}
			m.repair()
		})
	}
	const ends, removals = 5, 3
	if len(seen) != ends+removals {
		t.Errorf("the histories have only these cases: %q", slices.Sorted(maps.Keys(seen)))
	}
}
