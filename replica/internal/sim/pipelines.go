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

var uses = map[string]record.Use{"each": record.FromEach, "all": record.FromAll, "after": record.AfterAll}

// drawPipelines generates a pipeline, and repeats it with edits.
func drawPipelines(seed uint64) *Plan {
	d := &planner{rnd: rand.New(rand.NewPCG(seed, 138)), plan: &Plan{Seed: seed, pipelines: true}}
	d.plan.Nodes = oneOf(d, 1, 3, 3)
	for range 1 + d.below(3) {
		d.plan.Slots = append(d.plan.Slots, 1+d.below(3))
	}
	d.plan.Task = oneOf(d, time.Millisecond, 20*time.Millisecond, 100*time.Millisecond)
	stages := d.drawStages()
	at := d.at() / 8
	for _, run := range letters("xyz")[:1+d.below(3)] {
		d.addPipeline(at, run, stages)
		edited := &stages[d.below(len(stages))]
		edited.Key = oneOf(d, edited.Key+"."+run, run+edited.Key, edited.Key)
		at += d.at() / 2
	}
	for range d.below(4) / 2 * (1 + d.below(2)) { // none in half of the plans, otherwise one or two
		d.add(Event{At: d.at(), Do: doLeap, For: oneOf(d, 2*24*time.Hour, 30*24*time.Hour)})
	}
	for range d.below(10) {
		d.addFault(oneOf(d, doKill, doKill, doPause, doCut, doEcho, doCrash, doCrash, doLag, doIsolate, doDepose, doFlush, doSnapshot))
	}
	// Some faults bring tasks of their own.
	d.plan.Events = slices.DeleteFunc(d.plan.Events, func(e Event) bool { return e.Do == doSubmit })
	slices.SortStableFunc(d.plan.Events, func(a, b Event) int { return cmp.Compare(a.At, b.At) })
	return d.plan
}

// drawStages returns the jobs of a pipeline. Their IDs begin with "#", which addPipeline replaces
// by the name of a run.
func (d *planner) drawStages() (stages []Event) {
	for i := range 2 + d.below(4) {
		e := Event{Do: doStage, ID: fmt.Sprint("#", i), Key: fmt.Sprint("f", i), Op: oneOf(d, opBatch, opCommand), Try: d.below(2)}
		e.N = oneOf[int64](d, 1, 1, 3, 12)
		if i == 0 {
			e.N = oneOf[int64](d, 0, 2, 5, 12, 12, 30)
		}
		var earlier []string
		if i > 0 && d.below(4) > 0 {
			first := oneOf(d, stages[i-1], stages[d.below(i)])
			e.N, earlier = first.N, []string{"each/" + first.ID}
			if second := stages[d.below(i)]; second.N == e.N && second.ID != first.ID {
				earlier = append(earlier, "each/"+second.ID)
			}
		}
		for _, use := range []string{"all/", "after/"} {
			isAlone := len(earlier) == 0 && d.below(3) > 0
			if i > 0 && (isAlone || d.below(6) == 0) {
				earlier = append(earlier, use+stages[d.below(i)].ID)
			}
		}
		if d.below(6) == 0 {
			e.NS = e.ID
		}
		e.After = strings.Join(earlier, ",")
		stages = append(stages, e)
	}
	return stages
}

// addPipeline adds one run of the stages, with what its user does to them.
func (d *planner) addPipeline(at time.Duration, run string, stages []Event) {
	named := strings.NewReplacer("#", run).Replace
	soon := func() time.Duration { return at + d.at()/oneOf[time.Duration](d, 3, 30) }
	for _, e := range stages {
		e.At, e.ID, e.After, e.NS = at, named(e.ID), named(e.After), named(e.NS)
		d.add(e)
		for range d.below(6) / 4 * (1 + d.below(3)) { // none for most stages, otherwise up to three
			d.add(Event{At: at, Do: doBreak, Key: e.Key, N: int64(d.below(int(e.N) + 1)), Op: oneOf(d, opFail, opFail, opDie), For: d.at() / 2})
		}
		for _, verb := range []string{doCancelJob, doRetryJob, doRetryJob, doRemoveJob} {
			if d.below(6) == 0 {
				d.add(Event{At: soon(), Do: verb, ID: e.ID})
			}
		}
		if d.below(12) == 0 { // the ID returns with other code
			e.At, e.Key = soon(), "other"+e.Key
			d.add(Event{At: e.At, Do: doRemoveJob, ID: e.ID})
			d.add(e)
		}
		at += oneOf(d, 0, 0, d.at()/20)
	}
}

// pipelineUsers is the state of the world outside the farm.
type pipelineUsers struct {
	breaks     []*Event        // the doBreak events so far
	leapt      time.Duration   // total time that doLeap has skipped
	submitting map[string]bool // jobs whose client runs
}

func (w *world) injectForPipelines(e *Event) {
	switch e.Do {
	case doStage:
		w.openCalls++
		w.openStage(e, 0)
	case doRetryJob:
		w.retryPipeline(e.ID, false, func() {})
	case doRemoveJob:
		w.askOnce(&record.RemoveJob{ID: e.ID}, func(bool) {})
	case doBreak:
		w.pipelines.breaks = append(w.pipelines.breaks, e)
	case doLeap:
		w.pipelines.leapt += e.For
	}
}

// askOnce gives a command to the leader, without repeating it. It calls the function then exactly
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
// some tries.
func (w *world) openStage(e *Event, tries int) {
	const mostTries = 40
	x := w.checker.stage(e.ID)
	if isOpened := x != nil && x.Key == e.Key; isOpened || tries == mostTries {
		w.openCalls--
		w.continueStage(e.ID)
		return
	}
	c := &record.OpenJob{ID: e.ID, Body: mustMarshal(&api.JobSpec{Source: e.String()}), Fold: e.NS, Ordered: e.NS != ""}
	for _, link := range splitList(e.After) {
		use, job, _ := strings.Cut(link, "/")
		c.Earlier = append(c.Earlier, record.EarlierJob{ID: job, Use: uses[use]})
	}
	w.askOnce(c, func(bool) { w.after(time.Duration(tries)*5*time.Millisecond, func() { w.openStage(e, tries+1) }) })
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
	x, j := w.checker.stage(id), w.checker.state.Job(id)
	// LacksEnd: the job may lack further inputs.
	if x == nil || !j.LacksEnd() || (j.Sealed && !w.healthy) {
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
	case j.Sealed: // it was cancelled before it had all inputs, so it is resumed first
		w.retryPipeline(id, true, func() { w.after(tickTime, func() { next(true) }) })
	case j.Inputs < x.inputs:
		w.askOnce(w.batchOf(x, j.Inputs), next)
	default:
		w.askOnce(&record.SealJob{ID: id, Total: j.Total, Inputs: x.inputs}, next)
	}
}

// batchSize returns the number of inputs that the client submits from a position on. Each job has
// other sizes.
func (x *expectedStage) batchSize(first uint64) uint64 {
	if x.Op == opCommand {
		return 1
	}
	return min(1+uint64(hashOf(fmt.Sprint(x.ID, first))%7), x.inputs-first)
}

// batchOf returns the submission that begins at a position.
func (w *world) batchOf(x *expectedStage, first uint64) *record.Submit {
	id := fmt.Sprint(x.ID, ".", first)
	work := &api.Work{First: first, Divisible: true, Inputs: make([][]byte, x.batchSize(first))}
	work.Automatic = x.Op == opBatch && hashOf(x.ID)%2 == 0
	c, err := apiconv.Submit(&api.Submit{Id: id, Job: x.ID, Work: work, Retries: uint32(x.Try)})
	if err != nil {
		panic(err)
	}
	apiconv.AddMapSpan(w.checker.state, c, work)
	if x.Op == opCommand {
		c.Options.Work, c.Options.Needs = string(kinds.Command), []string{commandNeed}
		c.Options.Fingerprint = &record.WorkFingerprint{Sum: chunk.HashOf(fmt.Append(nil, x.Key, " ", first)), Reuse: true}
	}
	return c
}

// retryPipeline does what a leader does for the call RetryJob. Without an answer, the client
// repeats the whole call.
func (w *world) retryPipeline(id string, resume bool, done func()) {
	j := w.checker.state.Job(id)
	if j == nil {
		done()
		return
	}
	w.openCalls++
	r := &pipelineRetry{w: w, call: &api.RetryJob{Id: id, Round: j.Round + 1, Resume: resume}, done: done}
	r.begin()
}

// pipelineRetry is a call of RetryJob.
type pipelineRetry struct {
	w    *world
	call *api.RetryJob
	done func()

	jobs  []*apiconv.Retry  // jobs that remain to be retried
	steps []*record.Replace // commands that remain to be proposed
}

func (r *pipelineRetry) begin() {
	r.jobs, r.steps = nil, nil
	for _, q := range apiconv.PipelineRetries(r.w.checker.state, r.call, nil) {
		r.jobs = append(r.jobs, &apiconv.Retry{Request: q})
	}
	r.next()
}

func (r *pipelineRetry) next() {
	for len(r.steps) == 0 && len(r.jobs) > 0 {
		steps, isOver, refusal := r.jobs[0].NextSteps(r.w.checker.state)
		r.steps = steps
		if refusal != nil {
			r.jobs = nil
		} else if isOver {
			r.jobs = r.jobs[1:]
		}
	}
	if len(r.steps) == 0 {
		r.w.openCalls--
		r.done()
		return
	}
	step := r.steps[0]
	r.steps = r.steps[1:]
	r.w.askOnce(step, func(answered bool) {
		if answered {
			r.next()
		} else {
			r.begin()
		}
	})
}
