package sim

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"farm/internal/api"
	"farm/internal/chunk"
	"farm/internal/work/kinds"
	"farm/replica/apiconv"
	"farm/scheduler/record"
)

// This file has the plans with pipelines, and their clients. A pipeline consists of jobs, called
// stages, that use the results of earlier jobs. A stage takes one result for each of its inputs
// (each), or all results at once (all), or only waits for the end of the earlier job (after).
// It can also take the results of a group (group), or give each result to several inputs (spread).

// Verbs of events about pipelines.
const (
	// doStage submits the job ID. After has its earlier jobs, as in each/a,all/b,after/c. Without
	// each/ it has N inputs. Key stands for its code. Only the part of Key before a dot decides the
	// results, so an edit can leave them the same. Op is opBatch or opCommand, and NS the namespace
	// of its fold.
	doStage     = "stage"
	doRetryJob  = "retry-job"  // ID: retry the job with its pipeline
	doRemoveJob = "remove-job" // ID
	// doBreak lets input N of the code Key fail for the time For. With opDie, its whole batch
	// fails.
	doBreak = "break"
	doLeap  = "leap" // For passes at once, so that finished jobs expire
)

// opCommand is a job of commands. It has one input in each task, and reuses the results that the
// same code has had in an earlier job.
const opCommand = "command"

const commandNeed = "kind:" + string(kinds.Command)

var usesByName = map[string]record.Use{"each": record.FromEach, "all": record.FromAll, "after": record.AfterAll,
	"group": record.FromEach, "spread": record.FromEach}

var shapesByName = map[string]record.Shape{"group": record.Grouped, "spread": record.Spread}

// A stage that groups has at most groupCount inputs. One that spreads has spreadFactor inputs for each
// earlier one.
const groupCount, spreadFactor = 3, 2

// inputsFor returns the number of inputs of a stage whose first earlier job has the given number.
func inputsFor(shape record.Shape, earlier uint64) uint64 {
	switch shape {
	case record.Grouped:
		return min(earlier, groupCount)
	case record.Spread:
		return earlier * spreadFactor
	default:
		return earlier
	}
}

// sources returns the positions whose results an input gets from an earlier job with the use FromEach.
// The groups are uneven, and their members lie apart.
func (s *expectedStage) sources(earlier *expectedStage, position uint64) (positions []uint64) {
	switch s.shape {
	case record.Grouped:
		for p := range earlier.inputs {
			if p == position || (p >= s.inputs && p*p%s.inputs == position) {
				positions = append(positions, p)
			}
		}
		return positions
	case record.Spread:
		return []uint64{position / spreadFactor}
	default:
		return []uint64{position}
	}
}

// drawPipelines generates a pipeline, and repeats it with edits.
func drawPipelines(seed uint64) *Plan {
	p := &planner{rnd: rand.New(rand.NewPCG(seed, 138)), plan: &Plan{Seed: seed, pipelines: true}}
	p.plan.Nodes = oneOf(p, 1, 3, 3)
	for range 1 + p.intN(3) {
		p.plan.Slots = append(p.plan.Slots, 1+p.intN(3))
	}
	p.plan.Task = oneOf(p, time.Millisecond, 20*time.Millisecond, 100*time.Millisecond)
	stages := p.drawStages()
	at := p.randomTime() / 8
	for _, run := range letters("xyz")[:1+p.intN(3)] { // up to three runs, named x, y and z
		p.addPipeline(at, run, stages)
		// The edit keeps the results of a stage, changes them, or changes nothing (see doStage).
		edited := &stages[p.intN(len(stages))]
		edited.Key = oneOf(p, edited.Key+"."+run, run+edited.Key, edited.Key)
		at += p.randomTime() / 2
	}
	for range p.intN(4) / 2 * (1 + p.intN(2)) { // none in half of the plans, otherwise one or two
		p.add(Event{At: p.randomTime(), Do: doLeap, For: oneOf(p, 2*24*time.Hour, 30*24*time.Hour)})
	}
	for range p.intN(10) {
		p.addFault(oneOf(p, doKill, doKill, doPause, doCut, doEcho, doCrash, doCrash, doLag, doIsolate, doDepose, doFlush, doSnapshot))
	}
	// Some faults add tasks of their own, but these plans may have only the tasks of stages.
	p.plan.Events = slices.DeleteFunc(p.plan.Events, func(e Event) bool { return e.Do == doSubmit })
	slices.SortStableFunc(p.plan.Events, func(a, b Event) int { return cmp.Compare(a.At, b.At) })
	return p.plan
}

// drawStages returns the jobs of a pipeline. Their IDs begin with "#", which addPipeline replaces
// by the name of a run.
func (p *planner) drawStages() (stages []Event) {
	for i := range 2 + p.intN(4) {
		e := Event{Do: doStage, ID: fmt.Sprint("#", i), Key: fmt.Sprint("f", i), Op: oneOf(p, opBatch, opCommand), Try: p.intN(2)}
		e.N = oneOf[int64](p, 1, 1, 3, 12)
		if i == 0 {
			e.N = oneOf[int64](p, 0, 2, 5, 12, 12, 30)
		}
		var earlier []string
		if i > 0 && p.intN(4) > 0 { // most stages map one or two earlier jobs of the same size
			first := oneOf(p, stages[i-1], stages[p.intN(i)])
			e.N = first.N
			earlier = []string{"each/" + first.ID}
			if second := stages[p.intN(i)]; second.N == e.N && second.ID != first.ID {
				earlier = append(earlier, "each/"+second.ID)
			}
			if use := oneOf(p, "each", "each", "each", "group", "spread"); use != "each" && first.N <= 12 {
				earlier, e.N = []string{use + "/" + first.ID}, int64(inputsFor(shapesByName[use], uint64(first.N)))
			}
		}
		for _, use := range []string{"all/", "after/"} {
			isAlone := len(earlier) == 0 && p.intN(3) > 0
			if i > 0 && (isAlone || p.intN(6) == 0) {
				earlier = append(earlier, use+stages[p.intN(i)].ID)
			}
		}
		if p.intN(6) == 0 {
			e.NS = e.ID // the job folds its results
		}
		e.After = strings.Join(earlier, ",")
		stages = append(stages, e)
	}
	return stages
}

// addPipeline adds one run of the stages, with what its user does to them.
func (p *planner) addPipeline(at time.Duration, run string, stages []Event) {
	named := strings.NewReplacer("#", run).Replace
	soon := func() time.Duration { return at + p.randomTime()/oneOf[time.Duration](p, 3, 30) }
	for _, e := range stages {
		e.At = at
		e.ID, e.After, e.NS = named(e.ID), named(e.After), named(e.NS)
		p.add(e)
		for range p.intN(6) / 4 * (1 + p.intN(3)) { // none for most stages, otherwise up to three
			p.add(Event{At: at, Do: doBreak, Key: e.Key, N: int64(p.intN(int(e.N) + 1)), Op: oneOf(p, opFail, opFail, opDie), For: p.randomTime() / 2})
		}
		for _, verb := range []string{doCancelJob, doRetryJob, doRetryJob, doRemoveJob} {
			if p.intN(6) == 0 {
				p.add(Event{At: soon(), Do: verb, ID: e.ID})
			}
		}
		if p.intN(12) == 0 { // the ID returns with other code
			e.At, e.Key = soon(), "other"+e.Key
			p.add(Event{At: e.At, Do: doRemoveJob, ID: e.ID})
			p.add(e)
		}
		at += oneOf(p, 0, 0, p.randomTime()/20)
	}
}

// pipelineUsers is the state of the world outside the farm.
type pipelineUsers struct {
	breaks      []*Event        // the doBreak events so far
	skippedTime time.Duration   // total time that doLeap has skipped
	submitting  map[string]bool // jobs whose client runs
}

func (w *world) injectForPipelines(e *Event) {
	switch e.Do {
	case doStage:
		w.openCalls++
		w.openStage(e, 0)
	case doRetryJob:
		w.retryPipeline(e.ID, plainRetry, func() {})
	case doRemoveJob:
		w.askOnce(&record.RemoveJob{ID: e.ID}, func(bool) {})
	case doBreak:
		w.pipelines.breaks = append(w.pipelines.breaks, e)
	case doLeap:
		w.pipelines.skippedTime += e.For
	}
}

// askOnce gives a command to the leader, without repeating it. It calls the function "then" exactly
// once: when the answer arrives, or when the client gives up.
func (w *world) askOnce(cmd record.Command, then func(answered bool)) {
	isOver := false
	end := func(answered bool) {
		if !isOver {
			isOver = true
			then(answered)
		}
	}
	w.after(retryAfter, func() { end(false) })
	if n := w.leader; n != nil {
		n.propose(cmd, func(_ record.Result, err error) {
			if err == nil && !w.messageLost() {
				w.after(n.messageDelay(), func() { end(true) })
			}
		})
	}
}

// openStage opens a job as soon as its earlier jobs have all their inputs. The user gives up after
// some tries. The caller counts the whole series of tries once in openCalls, and the last try takes
// that count back.
func (w *world) openStage(e *Event, tries int) {
	const mostTries = 40
	stage := w.checker.stage(e.ID)
	if isOpened := stage != nil && stage.Key == e.Key; isOpened || tries == mostTries {
		w.openCalls--
		w.continueStage(e.ID)
		return
	}
	c := &record.OpenJob{ID: e.ID, Body: mustMarshal(&api.JobSpec{Source: e.String()}), Fold: e.NS, Ordered: e.NS != ""}
	for _, link := range splitList(e.After) {
		use, job, _ := strings.Cut(link, "/")
		c.Earlier = append(c.Earlier, record.EarlierJob{ID: job, Use: usesByName[use]})
		c.Shape = max(c.Shape, shapesByName[use])
	}
	w.askOnce(c, func(bool) { // whatever the answer, the next try looks whether the job is open
		w.after(time.Duration(tries)*5*time.Millisecond, func() { w.openStage(e, tries+1) })
	})
}

// continueStage submits the inputs that a job lacks, and seals it. The client ends if the job is
// cancelled before the end of all faults.
func (w *world) continueStage(id string) {
	if w.pipelines.submitting[id] {
		return
	}
	if w.pipelines.submitting == nil {
		w.pipelines.submitting = map[string]bool{}
	}
	stage, job := w.checker.stage(id), w.checker.state.Job(id)
	// LacksEnd: the job may lack further inputs.
	if stage == nil || !job.LacksEnd() || (job.Sealed && !w.faultsOver) {
		return
	}
	w.pipelines.submitting[id] = true
	w.openCalls++
	next := func(bool) {
		w.pipelines.submitting[id] = false
		w.openCalls--
		w.continueStage(id)
	}
	switch {
	case job.Sealed: // it was cancelled before it had all inputs, so it is resumed first
		w.retryPipeline(id, resumingRetry, func() { w.after(tickTime, func() { next(true) }) })
	case job.Inputs < stage.inputs:
		w.askOnce(w.batchOf(stage, job.Inputs), next)
	default:
		w.askOnce(&record.SealJob{ID: id, Total: job.Total, Inputs: stage.inputs}, next)
	}
}

// batchSize returns the number of inputs that the client submits from a position on. Each job has
// other sizes.
func (s *expectedStage) batchSize(first uint64) uint64 {
	if s.Op == opCommand || s.shape != record.Paired {
		return 1
	}
	return min(1+uint64(hashOf(fmt.Sprint(s.ID, first))%7), s.inputs-first)
}

// batchOf returns the submission that begins at a position.
func (w *world) batchOf(stage *expectedStage, first uint64) *record.Submit {
	id := fmt.Sprint(stage.ID, ".", first)
	work := &api.Work{First: first, Divisible: true, Inputs: make([][]byte, stage.batchSize(first))}
	work.Automatic = stage.Op == opBatch && hashOf(stage.ID)%2 == 0
	c, err := apiconv.Submit(&api.Submit{Id: id, Job: stage.ID, Work: work, Retries: uint32(stage.Try)})
	if err != nil {
		panic(err)
	}
	apiconv.AddMapSpan(w.checker.state, c, work)
	if stage.shape != record.Paired {
		var members record.Spans
		for _, position := range stage.sources(stage.earlier[0], first) {
			members = append(members, record.Span{First: position, Count: 1})
		}
		c.Options.SetMembers(record.Members{members})
	}
	if stage.Op == opCommand {
		c.Options.Work, c.Options.Needs = string(kinds.Command), []string{commandNeed}
		c.Options.Fingerprint = &record.WorkFingerprint{Sum: chunk.HashOf(fmt.Append(nil, stage.Key, " ", first)), Reuse: true}
	}
	return c
}

// Values of api.RetryJob.Resume.
const plainRetry, resumingRetry = false, true

// retryPipeline does what a leader does for the call RetryJob. Without an answer, the client
// repeats the whole call.
func (w *world) retryPipeline(id string, resume bool, done func()) {
	j := w.checker.state.Job(id)
	if j == nil {
		done()
		return
	}
	w.openCalls++
	r := &pipelineRetry{world: w, call: &api.RetryJob{Id: id, Round: j.Round + 1, Resume: resume, FoldAnyOrder: true}, done: done}
	r.begin()
}

// pipelineRetry is a call of RetryJob.
type pipelineRetry struct {
	world *world
	call  *api.RetryJob
	done  func()

	jobs     []*apiconv.Retry  // jobs that remain to be retried
	commands []*record.Replace // commands that remain to be proposed
}

// begin starts the call, or starts it again after a lost answer.
func (r *pipelineRetry) begin() {
	r.jobs, r.commands = nil, nil
	for _, q := range apiconv.PipelineRetries(r.world.checker.state, r.call, nil) {
		r.jobs = append(r.jobs, &apiconv.Retry{Request: q})
	}
	r.next()
}

// next proposes the next command, or ends the call if none is left.
func (r *pipelineRetry) next() {
	for len(r.commands) == 0 && len(r.jobs) > 0 {
		commands, isOver, refusal := r.jobs[0].NextSteps(r.world.checker.state)
		r.commands = commands
		if refusal != nil {
			r.jobs = nil
		} else if isOver {
			r.jobs = r.jobs[1:]
		}
	}
	if len(r.commands) == 0 {
		r.world.openCalls--
		r.done()
		return
	}
	cmd := r.commands[0]
	r.commands = r.commands[1:]
	r.world.askOnce(cmd, func(answered bool) {
		if answered {
			r.next()
		} else {
			r.begin()
		}
	})
}
