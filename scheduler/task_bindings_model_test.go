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
	"farm/scheduler/record"
)

// bindingModel plays methods and an operator. It knows from their acts alone which timers and
// replies may run.
type bindingModel struct {
	t     *testing.T
	rnd   *rand.Rand
	s     *State
	twin  *twin
	ids   []string
	bound map[string]*modelBinding // by the ID of the timer or reply
	ended map[string]bool          // requests whose reply has started
	seen  map[string]int           // how often each case has occurred
}

type modelBinding struct {
	namespace, name, request string
	wanted                   bool // it has not succeeded, and neither its object nor the operator has removed it
}

func (m *bindingModel) one(in int) bool   { return m.rnd.IntN(in) == 0 }
func (m *bindingModel) namespace() string { return fmt.Sprint("acct-", m.rnd.IntN(3)) }

func (m *bindingModel) newID(prefix string) string {
	m.ids = append(m.ids, fmt.Sprint(prefix, len(m.ids)))
	return m.ids[len(m.ids)-1]
}

// end marks the timer with a name as unwanted, or all timers and replies of the namespace if the
// name is empty.
func (m *bindingModel) end(namespace, name string) {
	for _, x := range m.bound {
		isMeant := name == "" || x.name == name
		if x.namespace == namespace && isMeant {
			x.wanted = false
		}
	}
}

// both changes the state and its twin, and follows the effects.
func (m *bindingModel) both(change func(*State)) {
	change(m.s)
	change(m.twin.state)
	for _, e := range m.s.effects {
		removes := e.Kind == record.TaskEnded && e.Task.Kind != record.Run && e.Task.State == record.Succeeded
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

func (m *bindingModel) apply(c record.Command) (r record.Result) {
	m.both(func(s *State) {
		decoded, err := record.DecodeCommand(wire.NewReader(c.AppendTo(nil)))
		if err != nil {
			m.t.Fatal(err)
		}
		r = s.Step(decoded)
	})
	return r
}

func (m *bindingModel) check() {
	for _, t := range m.s.runningWhere(func(*record.Task) bool { return true }) {
		switch x := m.bound[t.ID]; {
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
func (m *bindingModel) checkRequest(id string) {
	switch request := m.s.Task(id); {
	case request == nil && m.ended[id]:
		m.t.Fatalf("the outcome of %s has changed", id)
	case request == nil:
		m.seen["reply to a removed request"]++
	case !request.State.Final(), request.Parked():
		m.t.Fatalf("the reply runs, but %s is %v: %q", id, request.State, request.Causes)
	default:
		m.ended[id] = true
		verdict, _ := request.Verdict()
		m.seen[fmt.Sprint("reply to a request that is ", request.State, " ", verdict)]++
	}
}

// success returns the successful report of a random running task, or nil.
func (m *bindingModel) success() (*record.Task, *record.Complete) {
	running := m.s.runningWhere(func(t *record.Task) bool { return m.s.Head(t.Namespace) == t })
	if len(running) == 0 {
		return nil, nil
	}
	t := running[m.rnd.IntN(len(running))]
	return t, &record.Complete{Task: t.ID, Attempt: t.Attempt, Worker: "n1", Incarnation: 1, Epoch: t.Epoch, Status: record.Success,
		BaseVersion: m.s.namespaces.Get(t.Namespace).Version}
}

func (m *bindingModel) report(c *record.Complete) {
	if x := m.bound[c.Task]; x != nil && c.Status == record.Success {
		x.wanted = false
	}
	m.apply(c)
	if t := m.s.Task(c.Task); c.Status == record.Success && t.State != record.Succeeded {
		m.t.Fatalf("task %s is %v: %q", t.ID, t.State, t.Causes)
	}
}

func (m *bindingModel) runMethod() {
	t, c := m.success()
	switch {
	case t == nil:
		return
	case t.Cancelling && m.one(2):
		c.Status = record.Stopped
	case m.one(3):
		c.Status, c.Cause = record.Failure, []string{declined, "call: panic"}[m.rnd.IntN(2)]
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
			c.Delta.Put = []record.Item{{Key: "last", Value: []byte(t.ID)}}
		}
	}
	reply := m.bound[t.ID+"r"]
	isUnheard := reply != nil && !reply.wanted && c.Status == record.Failure
	m.report(c)
	if isUnheard && !t.Parked() {
		m.t.Fatalf("nobody hears the error of %s", t.ID)
	}
}

func (m *bindingModel) send(t *record.Task, c *record.Complete) {
	root, _, _ := strings.Cut(t.ID, "/")
	id, name := m.newID(root+"/"), fmt.Sprint("timer", m.rnd.IntN(2))
	switch m.rnd.IntN(6) {
	case 0:
		m.end(t.Namespace, name)
		c.Timers = append(c.Timers, record.TimerChange{Name: name})
	case 1, 2:
		m.end(t.Namespace, name)
		setTimer(c, id, t.Namespace, name).Delay = m.rnd.Int64N(3) * record.Second
		m.bound[id] = &modelBinding{namespace: t.Namespace, name: name, wanted: true}
	default:
		ask(c, id, t.Namespace, m.namespace()).Options.Within = m.rnd.Int64N(2) * 5 * record.Second
		m.bound[id+"r"] = &modelBinding{namespace: t.Namespace, request: id, wanted: true}
		m.ids = append(m.ids, id+"r")
	}
}

func (m *bindingModel) step() {
	passed, starves := m.rnd.Int64N(record.Second), m.one(3)
	m.both(func(s *State) {
		s.Advance(s.Clock + passed)
		if starves {
			s.useUpWorkBudgets()
		}
	})
	id := m.ids[len(m.ids)-1-m.rnd.IntN(min(len(m.ids), 20))]
	switch k := m.rnd.IntN(50); {
	case k < 5:
		m.apply(methodCall(m.newID("c"), m.namespace(), "A.Pay", ""))
	case k < 6:
		m.apply(&record.Submit{ID: m.newID("drop"), Namespace: m.namespace(), Kind: record.Drop})
	case k < 7:
		m.apply((&record.Access{Writes: []record.Write{{Namespace: m.namespace(), Drop: true}}}).CommitTask(m.newID("commit")))
	case k < 10:
		m.apply(&record.Cancel{ID: id})
	case k < 18:
		m.apply(&record.Retry{ID: id})
	case k < 22:
		if m.apply(&record.PurgeTask{ID: id}).Code == record.OK && m.bound[id] != nil {
			m.bound[id].wanted = false
		}
	default:
		m.runMethod()
	}
	if !m.s.pending.Cancelled.IsEmpty() {
		m.seen["removal in portions"]++
	}
	if m.one(10) {
		if err := m.twin.same(m.s); err != nil {
			m.t.Fatal(err)
		}
		m.twin = m.s.twin()
	}
}

// repair retries everything, and lets each attempt succeed. Then each wanted timer and reply must
// have run.
func (m *bindingModel) repair() {
	for range 4 {
		m.both(func(s *State) { s.Advance(s.Clock + 3*record.Second) })
		for _, id := range m.ids {
			m.apply(&record.Retry{ID: id})
		}
		for t, c := m.success(); t != nil; t, c = m.success() {
			m.report(c)
		}
	}
	for id, x := range m.bound {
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

func TestBindingsFollowTheModel(t *testing.T) {
	tier.Gate(t)
	seen := map[string]int{}
	for seed := range uint64(20) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			s := newBoundBank(t).state
			m := &bindingModel{t: t, rnd: rand.New(rand.NewPCG(seed, 1)), s: s, twin: s.twin(), ids: []string{"none"},
				bound: map[string]*modelBinding{}, ended: map[string]bool{}, seen: seen}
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
