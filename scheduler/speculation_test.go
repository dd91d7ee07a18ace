package scheduler

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"farm/scheduler/record"
	"farm/scheduler/since"
)

// speculation plays the lines of a transcript about second attempts.
func (p *player) speculation() []string {
	f := p.f
	switch f.words[0] {
	case "seconds":
		j := p.s.Job(f.words[1])
		x := j.Speculation
		return []string{fmt.Sprintf("typical %v s; %d started, %d won, %d needless, %v s; the farm has %+v",
			float64(j.TypicalInput())/float64(record.Second), x.Started, x.Won, x.Needless, float64(x.Time)/float64(record.Second), p.s.Counts())}
	case "tallies":
		var lines []string
		for _, x := range p.s.Job(f.words[1]).Tallies {
			lines = append(lines, fmt.Sprintf("%s: %d done, %d failed", x.Worker, x.Done, x.Failures))
		}
		return lines
	case "save":
		t := p.s.Task(f.words[1]).LiveAttempt(uint32(f.number("attempt", 0)))
		access := record.CheckpointAccess{Task: t.ID, Attempt: t.Attempt, Worker: t.Worker, Incarnation: t.Incarnation}
		r := p.s.Step(&record.SaveCheckpoint{CheckpointAccess: access, Number: uint64(f.number("number", 0)), Data: []byte(f.text("data", ""))})
		data, _ := p.s.LoadCheckpoint(&access)
		return []string{fmt.Sprintf("%s, the checkpoint is %q", r.Code, data)}
	}
	due := p.s.SpeculationDue(p.s.Clock)
	r := p.s.Step(&record.Speculate{})
	effects := p.take()
	if due != (len(effects) > 0) {
		p.t.Errorf("SpeculationDue is %v, but Speculate has the effects %q", due, effects)
	}
	return append([]string{r.Code.String()}, effects...)
}

// machine is a worker in runOnMachines.
type machine struct {
	slots    uint32
	slowness int64 // factor for the duration of its attempts
}

// hung is the slowness of a machine on which nothing ends.
const hung = 1_000_000

// runOnMachines runs a job of cells with the given durations in simulated time. It returns the job
// at its end.
func runOnMachines(t *testing.T, machines []machine, durations []int64, mode record.SpeculationMode) *record.Job {
	const step = record.Second / 10
	s := mustLoad(plainRecords{})
	s.Step(&record.RaiseLevel{Level: since.Speculation})
	for i, m := range machines {
		s.Step(&record.WorkerUp{Worker: fmt.Sprint("w", i), Incarnation: 1, Slots: m.slots})
		s.Step(&record.Return{Worker: fmt.Sprint("w", i), Incarnation: 1}) // it then gets no work in advance
	}
	s.Step(&record.OpenJob{ID: "j"})
	s.Step(&record.SpeculateJob{ID: "j", Mode: mode})
	took := map[string]int64{}
	for i, d := range durations {
		took[fmt.Sprint("t", i)] = d
		s.Step(&record.Submit{ID: fmt.Sprint("t", i), Job: "j", Kind: record.Run})
	}
	s.Step(&record.SealJob{ID: "j", Total: uint64(len(durations))})
	for now := step; s.jobs.FindOpen("j") != nil; now += step {
		if now > 3600*record.Second {
			t.Fatalf("the job does not end on the machines %v", machines)
		}
		s.Advance(now)
		for i, m := range machines {
			for _, a := range s.Assigned(fmt.Sprint("w", i)) {
				if d := took[a.ID] * m.slowness; now-a.Started >= d {
					s.Step(&record.Complete{Task: a.ID, Attempt: a.Attempt, Worker: a.Worker, Incarnation: 1, Status: record.Success, Duration: d})
				}
			}
		}
		if s.SpeculationDue(now) {
			s.Step(&record.Speculate{})
		}
		s.Effects()
	}
	return s.Job("j")
}

// A job with a slow or hung third machine takes at most 1.3 times as long as without that machine.
func TestSlowMachineCostsLittle(t *testing.T) {
	for seed := range uint64(30) {
		rnd := rand.New(rand.NewPCG(seed, 0))
		slots := 1 + rnd.Uint32N(4)
		durations := make([]int64, int(slots)*10+rnd.IntN(30))
		for i := range durations {
			durations[i] = 2*record.Second + rnd.Int64N(record.Second)
		}
		healthy := []machine{{slots, 1}, {slots, 1}}
		without := runOnMachines(t, healthy, durations, record.SpeculateNever).Finished
		for _, slowness := range []int64{20, hung} {
			all := slices.Insert(slices.Clone(healthy), rnd.IntN(3), machine{slots, slowness})
			if with := runOnMachines(t, all, durations, record.SpeculateCells).Finished; with*10 > without*13 {
				t.Errorf("seed %d: the job takes %d ns on %v, and %d ns without the slow machine", seed, with, all, without)
			}
		}
	}
}

// Two hung machines do not pass their tasks to each other.
func TestTwoHungMachines(t *testing.T) {
	for inputs := 8; inputs < 20; inputs++ {
		runOnMachines(t, []machine{{4, hung}, {1, 1}, {4, hung}}, slices.Repeat([]int64{record.Second}, inputs), record.SpeculateCells)
	}
}

// On healthy machines, second attempts of long inputs delay nothing, and the job counts them.
func TestUnevenInputsAreNotSlower(t *testing.T) {
	machines := []machine{{2, 1}, {2, 1}, {2, 1}}
	var needless uint64
	for seed := range uint64(30) {
		rnd := rand.New(rand.NewPCG(seed, 1))
		durations := make([]int64, 5+rnd.IntN(40))
		for i := range durations {
			durations[i] = record.Second / 4 << rnd.IntN(7)
		}
		plain, j := runOnMachines(t, machines, durations, record.SpeculateNever), runOnMachines(t, machines, durations, record.SpeculateCells)
		x := j.Speculation
		if j.Finished != plain.Finished || x.Needless != x.Started || (x.Started > 0) != (x.Time > 0) || plain.Speculation.Started > 0 {
			t.Errorf("seed %d: the job ends at %d with %+v, and at %d without second attempts", seed, j.Finished, x, plain.Finished)
		}
		needless += x.Needless
	}
	if needless == 0 {
		t.Error("no task had a second attempt")
	}
}
