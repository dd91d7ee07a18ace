package attempts

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"farm/internal/api"
	"farm/internal/work/superstep"
)

// The model has one namespace with one item, the log. Each attempt appends a word that no other
// attempt has, and reports the log that it has seen. So the leader notices any run on a wrong
// state.

const logKey = "v/log"

// modelLeader follows the rules of the scheduler and of package leases for one home worker.
type modelLeader struct {
	committed, uncommitted string // logs
	version, epoch         uint64
	storeInterval, count   uint64 // store interval is 0 in an ordinary round
	staged                 bool   // the store of this member is accepted, and waits for the others
	assigned               []*api.Assign
	known                  uint64 // version that the worker has, as far as the leader knows; 0: none
	toWorker               []*api.Instruction
}

// workingCopyModel connects a tracker to a leader, and to an executor whose processes can die.
type workingCopyModel struct {
	modelLeader
	t               *testing.T
	rnd             *rand.Rand
	tracker         *Tracker
	toLeader        []func()
	running         *Attempt
	statefulProcess *modelProcess // the last process that has kept changes
	serial          uint64
	counts          map[string]int
}

type modelProcess struct {
	log  string
	dead bool
}

func (m *workingCopyModel) next() uint64 {
	m.serial++
	return m.serial
}

func (*workingCopyModel) Cancel()                           {}
func (*workingCopyModel) Discard()                          {}
func (*workingCopyModel) Started(*api.AttemptRef)           {}
func (*workingCopyModel) Checkpoint(*api.CheckpointRequest) {}
func (m *workingCopyModel) ReportSoon(c *api.Complete)      { m.Report(c) }
func (m *workingCopyModel) Report(c *api.Complete) {
	m.toLeader = append(m.toLeader, func() { m.complete(c) })
}
func (m *workingCopyModel) Answer(superstep.Encoding) {}
func (m *workingCopyModel) Forgot(string)             { m.toLeader = append(m.toLeader, func() { m.known = 0 }) }
func (m *workingCopyModel) Return(r *api.AttemptRef) {
	m.toLeader = append(m.toLeader, func() {
		if i := m.indexOf(r.Task); i >= 0 {
			m.revokeFrom(i)
		}
	})
}

func (l *modelLeader) indexOf(task string) int {
	return slices.IndexFunc(l.assigned, func(a *api.Assign) bool { return a.Task == task })
}

func (l *modelLeader) void(task string) {
	l.toWorker = append(l.toWorker, &api.Instruction{Do: &api.Instruction_Voided{Voided: Key{task, 1}.Ref()}})
}

func (l *modelLeader) revokeFrom(i int) {
	for _, a := range slices.Backward(l.assigned[i:]) {
		l.void(a.Task)
		l.known = 0
	}
	l.assigned = l.assigned[:i]
}

// drop ends the store interval without a store, if there is one, and gives the namespace a new
// epoch.
func (l *modelLeader) drop() {
	l.revokeFrom(0)
	l.storeInterval, l.count, l.staged, l.uncommitted = 0, 0, false, l.committed
	l.epoch++
}

// send sends an assignment. Only the first one of the line gets a load.
func (m *workingCopyModel) send(a *api.Assign) {
	in := &api.Assign{Task: a.Task, Namespace: "n", Epoch: a.Epoch, Step: a.Step, Order: a.Order}
	if a == m.assigned[0] && m.known != m.version {
		in.Load = &api.Load{Version: m.version}
		if m.known > 0 && m.known < m.version { // another item has changed, as far as this copy is concerned
			in.Load.Since = m.known
		} else {
			in.Load.Items = []*api.Item{{Key: logKey, Value: []byte(m.committed)}}
		}
		m.known = m.version
	}
	m.toWorker = append(m.toWorker, assign(in))
}

func (m *workingCopyModel) assignTask() {
	last := len(m.assigned) - 1
	isStoring := m.staged || (last >= 0 && m.assigned[last].Step.Stores)
	if isStoring || last > 1 {
		return
	}
	if m.storeInterval == 0 && last < 0 && m.rnd.IntN(2) == 0 {
		m.storeInterval = m.next()
	}
	a := &api.Assign{Task: fmt.Sprint("t", m.next()), Epoch: m.epoch, Order: m.serial, Step: &api.StepPlace{Stretch: m.storeInterval}}
	if m.storeInterval != 0 {
		a.Step.Draft, a.Step.Stores = m.count+uint64(len(m.assigned)), last < 0 && m.rnd.IntN(3) == 0
	}
	m.assigned = append(m.assigned, a)
	m.send(a)
}

func (m *workingCopyModel) complete(c *api.Complete) {
	i := m.indexOf(c.Task)
	if i < 0 {
		m.void(c.Task)
		return
	}
	fits := i == 0 && c.Epoch == m.epoch && c.Base == m.version && c.Stretch == m.storeInterval && c.Draft == m.count
	if c.Ending != api.Ending_SUCCESS || !fits {
		m.counts[c.Ending.String()]++
		m.drop()
		return
	}
	a := m.assigned[0]
	m.assigned = m.assigned[1:]
	if !a.Step.Stores {
		if seen := string(c.Outcome.Value); seen != m.uncommitted {
			m.t.Fatalf("%s has run on %q, want %q", c.Task, seen, m.uncommitted)
		}
		m.uncommitted += c.Cause
	}
	m.acceptItems(a, c)
	ref := &api.AttemptRef{Task: c.Task, Attempt: 1, Version: m.known + 1}
	m.toWorker = append(m.toWorker, &api.Instruction{Do: &api.Instruction_Settled{Settled: ref}})
}

func (m *workingCopyModel) acceptItems(a *api.Assign, c *api.Complete) {
	got, want := m.committed, m.uncommitted
	if len(c.Put) > 0 {
		got = string(c.Put[0].Value)
	}
	m.known = m.version + uint64(len(c.Put))
	switch {
	case m.storeInterval == 0:
		m.committed, m.version = m.uncommitted, m.known
	case a.Step.Stores:
		m.staged = true
	default:
		m.count++
		want = m.committed
	}
	if got != want {
		m.t.Fatalf("%s reports the log %q, want %q", c.Task, got, want)
	}
}

// endStore commits a store, or drops it because another member has failed.
func (m *workingCopyModel) endStore() {
	switch {
	case !m.staged:
	case m.rnd.IntN(3) == 0:
		m.counts["dropped stores"]++
		m.drop()
		m.version += m.rnd.Uint64N(3) // other holders reuse the number of the dropped version
	default:
		m.counts["stores"]++
		if m.uncommitted != m.committed {
			m.version++
		}
		m.committed, m.storeInterval, m.count, m.staged = m.uncommitted, 0, 0, false
	}
}

// reconnect loses all messages on their way, and begins a new stream.
func (m *workingCopyModel) reconnect() {
	m.toLeader, m.toWorker, m.known = nil, nil, 0
	var hello api.Hello
	m.tracker.FillHello(&hello)
	for _, h := range hello.Holds {
		if m.indexOf(h.Task) < 0 {
			m.void(h.Task)
		}
	}
	for i, a := range m.assigned {
		if !slices.ContainsFunc(hello.Holds, func(h *api.AttemptRef) bool { return h.Task == a.Task }) {
			m.send(a)
		} else if i == 0 {
			m.known = m.version
		}
	}
	m.tracker.Resume()
}

// work starts or ends an attempt.
func (m *workingCopyModel) work() {
	a := m.running
	if a == nil {
		m.running = m.tracker.Next()
		if m.running != nil {
			m.tracker.Start(m.running, m, time.Time{})
		}
		return
	}
	m.running = nil
	if a.State != Running {
		if m.statefulProcess != nil && a.StatefulProcess() != nil {
			m.statefulProcess.log += "discarded "
		}
		m.tracker.Finish(a, Report{}, time.Time{})
		return
	}
	p, _ := a.StatefulProcess().(*modelProcess)
	isLive := p != nil && !p.dead
	switch {
	case isLive && (a.Stores() || m.rnd.IntN(12) == 0):
		m.counts["encodings"]++
		m.tracker.Encoded(a, p, ItemDelta{Put: map[string][]byte{logKey: []byte(p.log)}}, time.Time{})
		return
	case !isLive: // a careless executor, which the tracker must catch if the stateful process has died
		p = &modelProcess{log: string(a.Namespace.Items[logKey])}
	}
	m.tracker.Finish(a, m.runIn(a, p), time.Time{})
}

func (m *workingCopyModel) runIn(a *Attempt, p *modelProcess) Report {
	c := &api.Complete{Task: a.Task, Attempt: 1, Epoch: a.Assign.Epoch, Base: a.Base, Ending: api.Ending_SUCCESS}
	c.Cause, c.Outcome = fmt.Sprint(m.next(), " "), &api.Outcome{Value: []byte(p.log)}
	p.log += c.Cause
	r := Report{Complete: c, Process: p}
	switch {
	case m.rnd.IntN(40) == 0:
		c.Ending = api.Ending_PERMANENT
	case a.MayKeep() && m.rnd.IntN(4) > 0:
		r.Kept, m.statefulProcess = true, p
	default:
		r.SetChanges(ItemDelta{Put: map[string][]byte{logKey: []byte(p.log)}}, 0)
	}
	return r
}

func (m *workingCopyModel) disturb() {
	switch m.rnd.IntN(6) {
	case 0:
		m.drop()
	case 1:
		m.tracker.Limits = WorkingCopyLimits{Own: int64(m.rnd.IntN(2))} // the working copy fits, or is lost
		m.tracker.Evict(0)
		m.tracker.Limits = WorkingCopyLimits{}
	case 2:
		m.revokeFrom(m.rnd.IntN(len(m.assigned) + 1))
	case 3:
		if m.statefulProcess != nil {
			m.statefulProcess.dead = true
		}
	default:
		m.reconnect()
	}
}

func (m *workingCopyModel) step() {
	switch n := m.rnd.IntN(100); {
	case n < 3:
		m.disturb()
	case n < 8:
		m.endStore()
	case n < 18:
		m.assignTask()
	case n < 50:
		m.work()
	case n < 75 && len(m.toLeader) > 0:
		receive := m.toLeader[0]
		m.toLeader = m.toLeader[1:]
		receive()
	case len(m.toWorker) > 0:
		i := m.toWorker[0]
		m.toWorker = m.toWorker[1:]
		m.tracker.Handle(i, time.Time{})
	}
}

// TestWorkingCopiesAgainstModel checks that no accepted attempt has run on a dropped working copy,
// on a part of a working copy or on a store that was not committed, and that each store has exactly
// the accepted changes.
func TestWorkingCopiesAgainstModel(t *testing.T) {
	counts := map[string]int{}
	for seed := range uint64(200) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			m := &workingCopyModel{modelLeader: modelLeader{version: 1, epoch: 1}, t: t, rnd: rand.New(rand.NewPCG(seed, 0)), counts: counts}
			m.tracker = New(m, 1)
			for range 3000 {
				m.step()
			}
		})
	}
	for _, event := range []string{"stores", "dropped stores", "encodings", "DRAFT_LOST", "PERMANENT"} {
		if counts[event] < 100 {
			t.Errorf("the histories have too few %s: %v", event, counts)
		}
	}
}
