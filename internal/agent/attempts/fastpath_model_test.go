package attempts

import (
	"encoding/binary"
	"fmt"
	"hash/fnv"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"farm/internal/api"
	"farm/internal/work/superstep"
)

// This file runs generated loops on several trackers, and ends a fast-path run in each of their
// supersteps, for each reason. The state of a member is a hash of all its messages in their order,
// and decides what the member sends. So one lost, doubled or misplaced direct message changes the
// result. A plain loop without trackers computes the right one.

const (
	modelRounds     = 3
	modelSupersteps = 4 // messages of the last one send nothing
)

// modelMessage has the superstep in which it arrives, and a number that no other message has.
type modelMessage struct {
	to       int
	argument []byte
}

// modelCall is the program. Its argument is nil for a part.
func modelCall(state, round uint64, position, size int, argument []byte) (next uint64, sent []modelMessage, output string, votes bool) {
	h := fnv.New64a()
	fmt.Fprintln(h, state, round, position, argument)
	next = h.Sum64()
	random, number := rand.New(rand.NewPCG(next, 0)), byte(0)
	if argument != nil {
		number = argument[0]
	}
	count, isBroadcast := random.IntN(4), random.IntN(3) == 0
	for i := 0; i < count && number+1 < modelSupersteps; i++ {
		m := modelMessage{random.IntN(size), binary.AppendUvarint([]byte{number + 1}, random.Uint64())}
		if isBroadcast && i > 0 {
			m.argument = sent[0].argument
		}
		sent = append(sent, m)
	}
	if random.IntN(2) == 0 {
		output = fmt.Sprintf("%x\n", next)
	}
	return next, sent, output, random.IntN(5) == 0
}

// modelResult is what a user sees of a loop.
type modelResult struct {
	states []uint64
	output []string        // by position
	votes  map[[2]int]bool // by round and position
}

func newModelResult(size int) modelResult {
	return modelResult{states: make([]uint64, size), output: make([]string, size), votes: map[[2]int]bool{}}
}

// runPlainly returns the right result, and all supersteps.
func runPlainly(seed uint64, size int) (r modelResult, supersteps []superstep.Place) {
	r = newModelResult(size)
	for position := range size {
		r.states[position] = seed
	}
	for round := uint64(1); round <= modelRounds; round++ {
		var due []modelMessage
		for position := range size {
			due = append(due, modelMessage{to: position})
		}
		for number := uint64(0); len(due) > 0; number++ {
			supersteps = append(supersteps, superstep.Place{Round: round, Superstep: number})
			bySender := make([][]modelMessage, size)
			for _, m := range due {
				state, sent, output, votes := modelCall(r.states[m.to], round, m.to, size, m.argument)
				r.states[m.to], bySender[m.to] = state, append(bySender[m.to], sent...)
				r.output[m.to] += output
				if votes {
					r.votes[[2]int{int(round), m.to}] = true
				}
			}
			due = slices.Concat(bySender...)
		}
	}
	return r, supersteps
}

// endReason is a way in which a fast-path run ends.
type endReason string

const (
	byLeader       endReason = "the leader has all answers"
	byLongCall     endReason = "calls still run"
	byCrossing     endReason = "the answers cross the end"
	bySwallowing   endReason = "a stream swallows the batch"
	byBrokenStream endReason = "a stream breaks after the batch"
	byRoom         endReason = "the answer has no room"
	byOption       endReason = "messages have an option"
	byDrain        endReason = "the workers drain"
	byFailure      endReason = "the calls fail"
)

var endReasons = []endReason{byLeader, byLongCall, byCrossing, bySwallowing, byBrokenStream, byRoom, byOption, byDrain, byFailure}

// modelFarm is a leader with its workers and their executors.
type modelFarm struct {
	t           *testing.T
	random      *rand.Rand
	seed        uint64
	workers     []*fastPathWorker
	homeWorkers []*fastPathWorker // by position

	endsAt superstep.Place
	reason endReason
	at     superstep.Place

	running           map[*Attempt]*fastPathWorker
	started           []*Attempt
	statefulProcesses map[int]*modelStatefulProcess
	ids               map[string]bool
	votes             map[*fastPathWorker]uint64 // as last answered
	want              modelResult
	got               modelResult
}

// modelStatefulProcess is a process with the state of a member.
type modelStatefulProcess struct{ state uint64 }

func newModelFarm(t *testing.T, seed uint64, size int) *modelFarm {
	f := &modelFarm{t: t, random: rand.New(rand.NewPCG(seed, 1)), seed: seed, got: newModelResult(size),
		running: map[*Attempt]*fastPathWorker{}, statefulProcesses: map[int]*modelStatefulProcess{}, ids: map[string]bool{}}
	byNumber := map[int]*fastPathWorker{}
	for position := range size {
		n := f.random.IntN(1 + int(seed%4))
		if byNumber[n] == nil {
			byNumber[n] = newFastPathWorker(t, size)
			f.workers = append(f.workers, byNumber[n])
		}
		byNumber[n].members = append(byNumber[n].members, position)
		f.homeWorkers = append(f.homeWorkers, byNumber[n])
	}
	return f
}

// work makes up to so many steps of the executors, in a random order.
func (f *modelFarm) work(steps int) {
	for ; steps > 0; steps-- {
		for _, w := range f.workers {
			for a := w.Next(); a != nil; a = w.Next() {
				w.Start(a, noExecution{}, time.Time{})
				f.running[a], f.started = w, append(f.started, a)
			}
		}
		if len(f.started) == 0 {
			return
		}
		i := f.random.IntN(len(f.started))
		a := f.started[i]
		f.started = slices.Delete(f.started, i, i+1)
		f.execute(f.running[a], a)
	}
}

const allSteps = 1 << 30

func encodedState(state uint64) ItemDelta { return setTo(fmt.Sprint(state)) }

// execute ends an attempt. It delivers any number of further direct messages, and sometimes keeps
// or encodes the state.
func (f *modelFarm) execute(w *fastPathWorker, a *Attempt) {
	place, state := a.Place(), f.seed
	_, _ = fmt.Sscan(string(a.Namespace.Items["v/a"]), &state) // the first call finds no item
	process := f.statefulProcesses[place.Position]
	if a.StatefulProcess() != nil {
		state = process.state
		if a.Stores() || f.random.IntN(30) == 0 {
			a.FurtherBegun = len(a.Further)
			w.Encoded(a, process, encodedState(state), time.Time{})
			return
		}
	} else {
		process = &modelStatefulProcess{}
	}
	r := successOf(a)
	r.Outcome, r.Process = &api.Outcome{}, process
	a.FurtherBegun += f.random.IntN(len(a.Further) + 1)
	arguments := [][]byte{nil}
	if a.Work.IsMessage {
		arguments[0] = a.Work.Encoded[0]
	}
	f.checkID(a.Task)
	for i, l := range a.Further[:a.FurtherBegun] {
		f.checkID(a.FurtherTask(i))
		arguments = append(arguments, l.Encoded[0])
	}
	isSpecial := a.OnFastPath && f.at == f.endsAt
	for _, argument := range arguments {
		next, sent, output, votes := modelCall(state, uint64(place.Round), place.Position, len(place.Group), argument)
		state, r.VotesToStop = next, r.VotesToStop || votes
		r.Outcome.Stdout = append(r.Outcome.Stdout, output...)
		for _, m := range sent {
			x := messageTo(place.Group[m.to], m.argument)
			if isSpecial && f.reason == byOption && f.random.IntN(2) == 0 {
				x.Priority = 1
			}
			r.Submits = append(r.Submits, x)
		}
	}
	switch {
	case isSpecial && f.reason == byFailure:
		r.Ending, r.Outcome.Error = api.Ending_FAILURE, &api.TaskError{Message: "no"}
	case a.MayKeep() && (a.StatefulProcess() != nil || f.random.IntN(2) == 0):
		process.state, f.statefulProcesses[place.Position], r.Kept = state, process, true
	default:
		r.SetChanges(encodedState(state), 0)
	}
	w.Finish(a, r, time.Time{})
}

func (f *modelFarm) checkID(task string) {
	if strings.HasPrefix(task, "loop/t") { // a task of the leader
		return
	}
	if f.ids[task] {
		f.t.Fatalf("two calls have the ID %s", task)
	}
	f.ids[task] = true
}

// runFastPath runs supersteps from the beginning of a round, and returns the reporting tasks by
// position.
func (f *modelFarm) runFastPath(round uint64) []string {
	batches := map[*fastPathWorker]*superstep.Batch{}
	f.votes = map[*fastPathWorker]uint64{}
	for _, w := range f.workers {
		w.open(round)
		batches[w] = w.firstBatch(round)
	}
	for f.at = (superstep.Place{Round: round}); ; {
		isHeard := f.runSuperstep(batches)
		if !isHeard {
			return f.endFastPath(batches)
		}
		next, unheard, exit := f.takeAnswers(batches)
		isLastRound := f.at.Round == modelRounds || exit == superstep.AfterRound
		switch {
		case exit.EndsSuperstep(), f.at == f.endsAt && f.reason == byLeader, len(next) == 0 && isLastRound:
			return f.endFastPath(unheard)
		case len(next) > 0:
			f.at.Superstep++
		default:
			f.checkVotes()
			f.at = superstep.Place{Round: f.at.Round + 1}
			for _, w := range f.workers {
				next[w] = w.batch(superstep.Run, f.at.Round, 0)
			}
		}
		batches = next
	}
}

// runSuperstep sends the batches, and reports whether the leader takes the answers.
func (f *modelFarm) runSuperstep(batches map[*fastPathWorker]*superstep.Batch) bool {
	var reason endReason
	if f.at == f.endsAt {
		reason = f.reason
	}
	for _, w := range f.workers {
		w.Draining = w.Draining || reason == byDrain
		if b := batches[w]; b != nil && reason != bySwallowing {
			if reason == byRoom {
				b.Room = uint64(f.random.IntN(300))
			}
			w.tell(b)
		}
	}
	switch reason {
	case byLongCall:
		f.work(f.random.IntN(6))
		return false
	case bySwallowing, byBrokenStream:
		f.work(f.random.IntN(6))
		for _, w := range f.workers {
			w.handle(pieceOf([]byte("half"), 4))
			w.reconnect()
			if b := batches[w]; b != nil {
				b.Order = superstep.Repeat
				w.tell(b)
			}
		}
		return false
	default:
		f.work(allSteps)
		return reason != byCrossing
	}
}

// takeAnswers returns the batches of the next superstep in the round, and those whose answers were
// of no use.
func (f *modelFarm) takeAnswers(batches map[*fastPathWorker]*superstep.Batch) (next, unheard map[*fastPathWorker]*superstep.Batch, exit superstep.Exit) {
	next, unheard = map[*fastPathWorker]*superstep.Batch{}, map[*fastPathWorker]*superstep.Batch{}
	batchFor := func(w *fastPathWorker) *superstep.Batch {
		if next[w] == nil {
			next[w] = w.batch(superstep.Run, f.at.Round, f.at.Superstep+1)
		}
		return next[w]
	}
	for _, i := range f.random.Perm(len(f.workers)) {
		w := f.workers[i]
		if batches[w] == nil {
			continue
		}
		a := w.takeAnswer()
		if a.Lost != "" || a.Place != batches[w].Place {
			f.t.Fatalf("the answer to %+v is %+v", f.at, a)
		}
		if a.Exit.EndsSuperstep() {
			unheard[w] = batches[w]
		}
		exit, f.votes[w] = max(exit, a.Exit), a.Votes
		for _, n := range a.CallOutputs {
			f.got.output[n.Position] += string(outcomeIn(f.t, n.Outcome).Stdout)
		}
		if a.Local > 0 {
			batchFor(w)
		}
		for _, l := range a.DirectMessages {
			b := batchFor(f.homeWorkers[l.To])
			b.DirectMessages = append(b.DirectMessages, l)
		}
	}
	return next, unheard, exit
}

// checkVotes follows a round that has ended within the fast-path run. Answers only count the votes.
func (f *modelFarm) checkVotes() {
	for _, w := range f.workers {
		for _, position := range w.members {
			if key := [2]int{int(f.at.Round), position}; f.want.votes[key] {
				f.got.votes[key] = true
				f.votes[w]--
			}
		}
		if f.votes[w] != 0 {
			f.t.Fatalf("the votes of round %d are wrong by %d", f.at.Round, int64(f.votes[w]))
		}
	}
}

func (f *modelFarm) endFastPath(unheard map[*fastPathWorker]*superstep.Batch) (tasks []string) {
	for _, w := range f.workers {
		for range 1 + f.random.IntN(2) {
			w.end(f.at.Round, f.at.Superstep, unheard[w] != nil)
		}
	}
	for position, w := range f.homeWorkers {
		tasks = append(tasks, w.assignReport(position, f.at.Round))
		f.work(f.random.IntN(2))
	}
	f.work(allSteps)
	for _, w := range f.workers {
		w.answers, w.Draining = nil, false
	}
	return tasks
}

// accept takes the report of a task in the log.
func (f *modelFarm) accept(position int, task string) *api.Complete {
	c := f.homeWorkers[position].take(task)
	for _, output := range c.Notes {
		f.got.output[position] += string(outcomeIn(f.t, output).Stdout)
	}
	if c.VotesToStop {
		f.got.votes[[2]int{int(f.at.Round), position}] = true
	}
	return c
}

// finishRound delivers messages as tasks, like the scheduler.
func (f *modelFarm) finishRound(due []*api.Submit) {
	for len(due) > 0 {
		bySender := make([][]*api.Submit, len(f.homeWorkers))
		for _, x := range due {
			position := slices.Index(f.homeWorkers[0].group, x.Namespace)
			task := f.homeWorkers[position].assignTo(position, &api.StepPlace{Round: f.at.Round}, x.Work)
			f.work(allSteps)
			c := f.accept(position, task)
			if c.Ending != api.Ending_SUCCESS {
				f.t.Fatalf("a message after the sprint reports %v", c)
			}
			f.got.output[position] += string(c.Outcome.Stdout)
			bySender[position] = append(bySender[position], c.Submits...)
		}
		due = slices.Concat(bySender...)
	}
}

// run runs the whole loop. It returns false after a failure.
func (f *modelFarm) run() bool {
	for round := uint64(1); round <= modelRounds; round = f.at.Round + 1 {
		var due []*api.Submit
		hasFailed := false
		for position, task := range f.runFastPath(round) {
			switch c := f.accept(position, task); {
			case c.Ending == api.Ending_FAILURE && strings.HasPrefix(c.Outcome.Error.Message, "message get from c") == (f.at.Superstep > 0):
				hasFailed = true
			case c.Ending != api.Ending_SUCCESS || c.Draft != f.homeWorkers[position].tasks[position]-1:
				f.t.Fatalf("position %d reports %v", position, c)
			default:
				due = append(due, c.Submits...)
			}
		}
		if hasFailed {
			return false
		}
		f.finishRound(due)
	}
	for position, w := range f.homeWorkers {
		task := w.assignTo(position, &api.StepPlace{Round: modelRounds, Stores: true}, &api.Work{})
		f.work(allSteps)
		_, _ = fmt.Sscan(string(w.take(task).Put[0].Value), &f.got.states[position]) // a comparison follows
	}
	return true
}

func TestFastPathsEqualThePlainLoop(t *testing.T) {
	for seed := range uint64(14) {
		size := 1 + int(seed%7)
		want, supersteps := runPlainly(seed, size)
		for _, at := range supersteps {
			for _, reason := range endReasons {
				f := newModelFarm(t, seed, size)
				f.endsAt, f.reason, f.want = at, reason, want
				succeeds := f.run()
				isRight := succeeds && fmt.Sprint(f.got) == fmt.Sprint(want)
				if reason == byFailure {
					isRight = !succeeds && f.at == at
				}
				if !isRight {
					t.Fatalf("seed %d, %s in %+v: the result is\n%v, want\n%v", seed, reason, at, f.got, want)
				}
				for _, w := range f.workers {
					if w.Len() > 0 || len(w.fastPaths.byNumber) > 0 {
						t.Fatalf("seed %d, %s in %+v: a worker keeps %d attempts and %d sprints", seed, reason, at, w.Len(), len(w.fastPaths.byNumber))
					}
				}
			}
		}
	}
}
