package scheduler_test

import (
	"fmt"
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/internal/testutil/seeds"
	. "farm/scheduler"
	. "farm/scheduler/record"
)

// This file has the leader and the workers of the fast path. The calls of most loops do nothing
// there, and their reporting parts do whatever a part can. But the model loop has a program: each
// member hashes all its calls in their order, and the hash decides its messages. So a message that
// is lost, doubled or early gives a hash that a loop of ordinary rounds never has.

// fastPaths is the feature without which a history keeps all rounds in the log.
const fastPaths = "sprints"

const wrongModel faultKind = "a member of the model loop has a state that it could not have without stretches"

const (
	modelID        = "z"
	modelItem      = "v/hash"
	maxModelRounds = 40
)

var modelGroup = []string{"z0", "z1", "z2"}

// modelCall is a part or a message of the model loop.
type modelCall struct {
	from, to  int
	superstep uint64
	input     uint64 // the round of a part
}

// run returns the hash of the receiver after the call, and the messages that it sends.
func (c modelCall) run(hash uint64) (uint64, []modelCall) {
	const lastSuperstep = 3
	d := dice(hash).with(fmt.Sprint(c.superstep, c.input))
	var sent []modelCall
	for i := 0; c.superstep < lastSuperstep && i < d.roll("messages", 3); i++ {
		sent = append(sent, modelCall{from: c.to, to: d.nth(i).roll("receiver", len(modelGroup)), superstep: c.superstep + 1, input: uint64(d.nth(i))})
	}
	return uint64(d), sent
}

func partsOfModel(round uint64) (parts []modelCall) {
	for position := range modelGroup {
		parts = append(parts, modelCall{to: position, input: round})
	}
	return parts
}

// runModelSuperstep makes the calls of a superstep, and returns the next superstep. It tells each
// new hash.
func runModelSuperstep(calls []modelCall, hashes []uint64, tell func(position int)) (next []modelCall) {
	for _, c := range calls {
		var sent []modelCall
		hashes[c.to], sent = c.run(hashes[c.to])
		next = append(next, sent...)
		tell(c.to)
	}
	slices.SortStableFunc(next, func(a, b modelCall) int { return a.from - b.from })
	return next
}

// modelHashes has the hashes of all members after each round, and modelStates has each hash that a
// member ever has.
var modelHashes, modelStates = runModel()

func runModel() (afterRound [][]uint64, states []map[uint64]bool) {
	hashes := make([]uint64, len(modelGroup))
	for range modelGroup {
		states = append(states, map[uint64]bool{0: true})
	}
	for round := range uint64(maxModelRounds + 1) {
		afterRound = append(afterRound, slices.Clone(hashes))
		for calls := partsOfModel(round + 1); len(calls) > 0; {
			calls = runModelSuperstep(calls, hashes, func(position int) { states[position][hashes[position]] = true })
		}
	}
	return afterRound, states
}

// modelLoop has what the workers know of the model loop.
type modelLoop struct {
	hasBegun      bool
	workingCopies map[modelWorkingCopy]uint64 // hashes
	opened        [3]modelWorkingCopy         // by position: the working copy after the newest task that has opened a fast-path run

	undelivered int // messages that reporting parts have submitted
}

// modelWorkingCopy names the working copy of a member after some tasks.
type modelWorkingCopy struct {
	storeInterval, count uint64
	position             int
}

// meetModelLoop begins, resumes or stops the model loop, or submits other work in one of its
// members.
func (h *history) meetModelLoop() {
	if h.plan.has("send damaged commands") { // these could write any hash
		return
	}
	h.upgrade()
	c := h.openingOfModel()
	switch x := h.s.StepInfo(modelID, nil); {
	case !h.model.hasBegun:
		h.model.hasBegun = h.send("", c)
	case x == nil:
	case x.State != Running:
		c.Resume = true
		h.send("", c)
	case h.roll("stops", 12) == 0:
		h.send("", &ChangeStep{ID: modelID, Change: StopStep})
	case h.roll("reads", 12) == 0:
		h.send("", cell(h.freshID(), oneOf(h, "member", modelGroup...)))
	}
}

func (h *history) openingOfModel() *OpenStep {
	c := &OpenStep{ID: modelID, Group: modelGroup, Rounds: maxModelRounds, Task: cell("", "")}
	if h.plan.has("store now and then") {
		c.StoreEvery = oneOf(h, "interval", second/200, 60*second, 60*second)
	}
	h.chooseRounds(c)
	return c
}

func (h *history) storedHash(position int) uint64 { return hashIn(h.s, position) }

func hashIn(s *State, position int) (hash uint64) {
	value, _ := s.Item(modelGroup[position], modelItem)
	_, _ = fmt.Sscan(string(value), &hash) // a new member has none
	return hash
}

// followModel lets an attempt in a member of the model loop run the model's program.
func (a *attempt) followModel() {
	position := slices.Index(modelGroup, a.task.Namespace)
	if position < 0 || a.Status != Success {
		return
	}
	shortage, duration := a.Shortage, a.Duration
	a.runNoCode()
	a.Shortage, a.Duration = shortage, duration
	if StepOf(a.task) != modelID {
		return
	}
	d := a.workingCopies[attemptOf(a.task)]
	hash := a.storedHash(position)
	if d.Count > 0 {
		hash = a.model.workingCopies[modelWorkingCopy{d.StoreInterval, d.Count, position}]
	}
	next := modelWorkingCopy{d.StoreInterval, d.Count + 1, position}
	var sent []modelCall
	switch {
	case d.Stores:
	case d.OpensFastPath != 0:
		a.model.opened[position] = next
	case d.ReportsFastPath != 0:
		p := a.fastPathMembers[d.ReportsFastPath]
		hash = p.hashes[position]
		sent = slices.DeleteFunc(slices.Clone(p.calls), func(c modelCall) bool { return c.from != position })
		a.model.undelivered += len(sent)
	default:
		hash, sent = a.modelCall(position).run(hash)
	}
	a.model.workingCopies[next] = hash
	a.Delta.Put = []Item{{Key: modelItem, Value: fmt.Append(nil, hash)}}
	for _, c := range sent {
		message := cell(a.nextID(), modelGroup[c.to])
		message.Body, _ = proto.Marshal(&api.Work{Call: fmt.Sprint(c.superstep, c.input)})
		a.Submits = append(a.Submits, message)
	}
}

// modelCall returns the call for which a task stands.
func (a *attempt) modelCall(position int) modelCall {
	c := modelCall{to: position}
	if a.task.Parent == "" {
		c.input, _, _ = a.s.RoundOf(a.task)
		return c
	}
	var work api.Work
	_ = proto.Unmarshal(a.task.ReadBody(), &work) // exactModel notices any mistake
	_, _ = fmt.Sscan(work.Call, &c.superstep, &c.input)
	return c
}

// exactModel is the promise that the model loop commits only the states of a loop without store
// intervals.
type exactModel struct{}

func (exactModel) follow(h *history, _ *event) {
	if !h.model.hasBegun {
		return
	}
	x := h.s.StepInfo(modelID, nil)
	isBetweenRounds := x != nil && x.RunningRound == x.Done && x.State != Running // also after a failure in a store interval
	for position, name := range modelGroup {
		hash := h.storedHash(position)
		isRemoved := h.s.Namespace(name) == nil || !h.s.Namespace(name).Exists()
		missesRound := isBetweenRounds && !isRemoved && hash != modelHashes[x.Done][position]
		if !modelStates[position][hash] || missesRound {
			h.fail(wrongModel, "%s has the hash %d, and the loop is %+v", name, hash, x)
		}
	}
}

// fastPathLeader is the leader's side of a fast-path run, together with the members on its workers.
type fastPathLeader struct {
	round, superstep uint64 // the last that has run
	hashes           []uint64
	calls            []modelCall // of the next superstep
}

// leadFastPaths runs some supersteps of each fast-path run, and reports whether there was one.
func (h *history) leadFastPaths() (found bool) {
	for _, v := range h.s.FastPaths(h.now) {
		if !v.Ended {
			found = true
			h.using(h.dice.with(v.Loop), func() { h.leadFastPath(v) })
		}
	}
	return found
}

func (h *history) leadFastPath(v FastPathInfo) {
	h.noteEffect(fastPaths, true)
	c := &AdvanceFastPath{Loop: v.Loop, FastPath: v.Number, Serial: v.Told + 1, Round: v.Round, Lost: v.Lost}
	if c.Lost == "" && h.happens("new leader", 12) {
		c.Lost = "the leader has changed"
	}
	for i := 0; c.Lost == "" && c.End == nil && i <= h.roll("waves", 12); i++ {
		p := h.runSuperstep(v)
		c.Round = p.round
		if p.superstep == 0 {
			c.Notes = append(c.Notes, FastPathOutput{Round: p.round, IsPart: true, Outcome: encodeOutcome(&api.Outcome{Value: []byte("1"), Stdout: []byte("x")})})
		}
		isLastRound := v.EndsWithRound || p.round >= v.Last || h.now >= v.Until
		endsEarly := h.plan.has("early end of a sprint") && h.nth(i).roll("ends early", 12) == 0
		isComplete := isLastRound && len(p.calls) == 0
		if v.EndsWithSuperstep || endsEarly || isComplete {
			c.End = &FastPathEnd{Superstep: p.superstep, IsFull: endsEarly && h.roll("full", 4) == 0}
		}
	}
	h.send("", c)
	if h.happens("repeated report", 4) {
		h.send("", c)
	}
}

// runSuperstep runs the next superstep of a fast-path run. A loop without a program has one
// superstep in each round.
func (h *history) runSuperstep(v FastPathInfo) *fastPathLeader {
	p := h.fastPathMembers[v.Number]
	if v.Told == 0 && (p == nil || p.round < v.Round) {
		p = &fastPathLeader{round: v.Round - 1}
		for _, workingCopy := range h.model.opened {
			p.hashes = append(p.hashes, h.model.workingCopies[workingCopy])
		}
		h.fastPathMembers[v.Number] = p
	}
	p.superstep++
	if len(p.calls) == 0 {
		p.round, p.superstep, p.calls = p.round+1, 0, partsOfModel(p.round+1)
	}
	if v.Loop != modelID {
		p.calls = nil
	}
	p.calls = runModelSuperstep(p.calls, p.hashes, func(int) {})
	return p
}

// Workers, leaders, queues and backups disturb the model loop, and end its fast-path runs in every
// superstep.
func TestGeneratedFastPaths(t *testing.T) {
	about := &subject{name: "sprints", without: []string{"send damaged commands"},
		features: []string{fastPaths, "early end of a sprint", "short attempt", "new leader", "repeated report"},
		frequent: []string{"run rounds", "model loop", "store now and then", "shared entry"}}
	var fastPath, undelivered int
	for seed := range seeds.Range(10, 60) {
		p := newPlanAbout(about, seed)
		h := p.play()
		if len(h.faults) > 0 {
			t.Fatal(p.explain(h.faults[0].kind))
		}
		fastPath, undelivered = fastPath+len(h.fastPathMembers), undelivered+h.model.undelivered
	}
	t.Logf("%d sprints have returned %d messages to the log", fastPath, undelivered)
	if HasUsualSeed() && undelivered == 0 {
		t.Error("no sprint has ended in the middle of a round")
	}
}

// finishModelLoop begins the model loop, lets the moves of the plan disturb it, and runs it to its
// end.
func (h *history) finishModelLoop() {
	h.begin()
	h.model.hasBegun = h.send("", h.openingOfModel())
	for _, m := range h.plan.moves {
		h.act(m)
	}
	h.beginEnd()
	h.finishWork()
	if h.s.StepInfo(modelID, nil).State != Succeeded { // it was stopped, has failed, or has lost too many workers
		c := h.openingOfModel()
		c.Resume = true
		h.send("", c)
		h.finishWork()
	}
	h.restartReplica()
	for position, name := range modelGroup {
		if got, want := h.storedHash(position), modelHashes[maxModelRounds][position]; got != want {
			h.fail(wrongModel, "%s ends with the hash %d, want %d; the loop is %+v", name, got, want, h.s.StepInfo(modelID, nil))
		}
	}
}

// Neither store intervals nor fast-path runs, failures, lost workers, new leaders or restarts
// change the result of a loop.
func TestGeneratedLoopAlwaysGivesTheSameVariables(t *testing.T) {
	disturbances := []string{"start a worker", "lose a worker", "silence a worker", "awaited stretch", "return attempts", "drain a worker",
		"lost draft", "outdated draft", "shortage of a worker", "new leader", "repeated report", "failure", "undraftable code"}
	about := &subject{name: "one loop", isPure: true,
		features: slices.Concat(disturbances, []string{fastPaths, "early end of a sprint", "short attempt", "small portions", "shared entry", defaultStoreEvery}),
		frequent: []string{"run rounds", "model loop", "store now and then"}}
	for seed := range seeds.Range(2, 20) {
		for _, lacking := range [][]string{nil, {fastPaths}, {"store now and then"}, {"store now and then", defaultStoreEvery}, disturbances} {
			h := newHistory(newPlanAbout(about, seed).without(lacking...), NewestLevel)
			h.guard(h.finishModelLoop)
			if len(h.faults) > 0 {
				t.Errorf("seed %d without %q: %s: %s", seed, lacking, h.faults[0].kind, h.faults[0].detail)
			}
		}
	}
}
