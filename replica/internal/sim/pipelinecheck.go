package sim

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/replica/apiconv"
	"farm/scheduler/record"
)

// This file checks pipelines: jobs, called stages, whose inputs are the results of earlier jobs.
// For each stage the checker computes the results with a plain loop, and compares each input that
// ends. These plans use none of the checks of single tasks.

// expectedStage is the model of a job in a pipeline. It knows inputs, and nothing of batches.
type expectedStage struct {
	Event   // the event that has opened the job
	created int64
	number  int // position in the order of creation
	earlier []*expectedStage
	uses    []record.Use // how the job uses each earlier job
	inputs  uint64
	want    []string // results of a plain loop

	ends        []inputEnd      // newest end of each input
	lacked      map[uint64]bool // inputs that have ever ended without a result
	hasStumbled bool            // it has ever ended without success
	succeeded   bool
	wasGivenUp  bool // a user has ever cancelled it
	isOverdue   bool // its tasks may have expired
	isGone      bool // the job was removed or has expired
}

type inputEnd uint8

const (
	notEnded inputEnd = iota
	hasResult
	wasSkipped
	hasFailed // or was cancelled
)

// stage returns the model of a job, or nil if the farm has no job with that ID.
func (c *checker) stage(id string) *expectedStage {
	if x := c.stages[id]; x != nil && !x.isGone {
		return x
	}
	return nil
}

// keptStages returns the jobs that the farm has, by ID.
func (c *checker) keptStages() (list []*expectedStage) {
	for _, id := range slices.Sorted(maps.Keys(c.stages)) {
		if x := c.stage(id); x != nil {
			list = append(list, x)
		}
	}
	return list
}

// commitToPipelines is commit for the plans with pipelines.
func (c *checker) commitToPipelines(index uint64, now int64, cmds []record.Command) uint64 {
	var restarted *reloadedState
	if index%reloadEvery == 0 {
		restarted = c.reloaded()
	}
	c.clock = max(c.clock, now)
	c.markOverdue()
	c.state.Advance(now)
	c.followStageEffects()
	for _, cmd := range cmds {
		r := c.state.Step(cmd)
		c.results = appendResult(c.results, &r)
		if c.w.tracing {
			c.w.traceLine(fmt.Sprintf("entry %d: %s", index, describe(cmd, r)))
		}
		if r.Code == record.OK {
			c.followStageCommand(cmd)
		}
		c.followStageEffects()
	}
	c.state.Settle()
	if restarted != nil {
		c.compareReloaded(restarted, cmds)
	}
	sum := sumOf(append(c.results, c.effects...))
	c.w.addToHash(fmt.Sprint(index, sum))
	return sum
}

// markOverdue finds the jobs that have ended long ago, and that no younger job can need.
func (c *checker) markOverdue() {
	needed := map[*expectedStage]bool{}
	for _, x := range c.newestFirst() {
		finished := c.state.Job(x.ID).Finished
		isOld := finished != 0 && c.clock-finished >= record.RetentionAfterJob
		if isOld && !needed[x] {
			x.isOverdue = true
		} else if !x.succeeded {
			for _, earlier := range x.earlier {
				needed[earlier] = true
			}
		}
	}
}

// newestFirst returns the jobs that the farm has, each before its earlier jobs.
func (c *checker) newestFirst() []*expectedStage {
	return slices.SortedFunc(slices.Values(c.keptStages()), func(a, b *expectedStage) int { return cmp.Compare(b.number, a.number) })
}

// mayLackTasks reports whether the expiry of tasks can prevent the success of a job.
func (x *expectedStage) mayLackTasks() bool {
	return x.isOverdue || (!x.succeeded && slices.ContainsFunc(x.earlier, (*expectedStage).mayLackTasks))
}

func (c *checker) followStageCommand(cmd record.Command) {
	switch x := cmd.(type) {
	case *record.OpenJob:
		c.addStage(x)
	case *record.CancelJob:
		if stage := c.stage(x.ID); stage != nil {
			stage.wasGivenUp = true
		}
	case *record.RemoveJob:
		if stage := c.stage(x.ID); stage != nil {
			c.w.stats.removed++
			c.stageWent(stage)
		}
	}
}

// addStage computes the results of a new job with a plain loop.
func (c *checker) addStage(open *record.OpenJob) {
	// The client has put its event into the job's source, as a line of a transcript.
	var spec api.JobSpec
	var p Plan
	if proto.Unmarshal(open.Body, &spec) != nil || p.parseLine(strings.Fields(spec.Source)) != nil {
		panic("the job " + open.ID + " has no event")
	}
	x := &expectedStage{Event: p.Events[0], created: c.state.Job(open.ID).Created, inputs: uint64(p.Events[0].N), lacked: map[uint64]bool{}}
	for _, e := range open.Earlier {
		x.earlier, x.uses = append(x.earlier, c.stage(e.ID)), append(x.uses, e.Use)
		if e.Use == record.FromEach {
			x.inputs = c.stage(e.ID).inputs
		}
	}
	for position := range x.inputs {
		var products []string
		for i, earlier := range x.earlier {
			switch x.uses[i] {
			case record.FromEach:
				products = append(products, earlier.want[position])
			case record.FromAll:
				products = append(products, earlier.want...)
			case record.AfterAll: // the stage only waits, and gets no products
			}
		}
		x.want = append(x.want, stageResult(x.Key, position, products))
	}
	c.lastNumber++
	x.number = c.lastNumber
	x.ends = make([]inputEnd, x.inputs)
	if c.stages == nil {
		c.stages = map[string]*expectedStage{}
	}
	c.stages[x.ID] = x
}

func (c *checker) followStageEffects() {
	effects := c.state.Effects()
	for i := range effects {
		e := &effects[i]
		c.effects = appendEffect(c.effects, e)
		switch {
		case e.Kind == record.JobEnded:
			c.stageEnded(e.Job)
		case e.Kind == record.TaskEnded && e.Task.FoldOf == "" && e.Task.State.Final():
			// Folds have no inputs.
			c.inputsEnded(e.Task)
		}
	}
	var expired []*expectedStage
	for _, x := range c.keptStages() {
		if j := c.state.Job(x.ID); j == nil || j.Created != x.created {
			x.isGone, expired = true, append(expired, x)
		}
	}
	for _, x := range expired {
		c.w.stats.expired++
		c.stageWent(x)
	}
}

// stageWent marks a job that was removed or has expired, and checks that no later job can still
// need it.
func (c *checker) stageWent(x *expectedStage) {
	x.isGone = true
	for _, later := range c.keptStages() {
		if !later.succeeded && slices.Contains(later.earlier, x) {
			c.w.fail("stage", "job %s is gone, although job %s has not succeeded", x.ID, later.ID)
		}
	}
}

// inputsEnded checks the inputs of a task that became final.
func (c *checker) inputsEnded(t *record.Task) {
	x, v, span := c.stage(t.Job), apiconv.Task(t), t.InputSpan()
	c.lastEnd = c.w.now
	c.w.stats.Tasks++
	if len(x.earlier) > 0 && t.ReusedFrom() != "" {
		c.w.stats.reused++
	}
	isRetry := strings.Contains(t.ID, "/") // a replacement extends the ID of its task
	if len(x.earlier) > 0 && !isRetry && span.Count < x.batchSize(span.First) {
		c.w.stats.split++
	}
	for i := range int(span.Count) {
		position, failure := span.First+uint64(i), v.Error
		if len(v.Failed) > 0 { // the task lists its failed inputs, so its error is not that of all
			failure = nil
		}
		if at := slices.IndexFunc(v.Failed, func(f *api.InputError) bool { return int(f.Index) == i }); at >= 0 {
			failure = v.Failed[at].Error
		}
		if x.ends[position] == hasResult {
			c.w.fail("stage", "input %d of job %s has a result, and ends again in task %s", position, x.ID, t.ID)
		}
		switch {
		case failure == nil && i < len(v.Results):
			x.ends[position] = hasResult
			c.checkResult(x, position, string(v.Results[i]))
		case failure.GetKind() == "skipped":
			x.ends[position], x.lacked[position] = wasSkipped, true
			c.checkSkip(x, position)
		default:
			x.ends[position], x.lacked[position] = hasFailed, true
		}
	}
}

func (c *checker) checkResult(x *expectedStage, position uint64, result string) {
	if result != x.want[position] {
		c.w.fail("stage", "input %d of job %s has the result %s, but a plain loop gives %s", position, x.ID, result, x.want[position])
	}
	for i, earlier := range x.earlier {
		hasProduct := x.uses[i] == record.FromEach && earlier.ends[position] == hasResult
		if !earlier.succeeded && !hasProduct {
			c.w.fail("stage", "input %d of job %s has a result before job %s permits it", position, x.ID, earlier.ID)
		}
	}
}

func (c *checker) checkSkip(x *expectedStage, position uint64) {
	c.w.stats.skipped++
	for i, earlier := range x.earlier {
		hasCause := earlier.hasStumbled
		if x.uses[i] == record.FromEach {
			hasCause = earlier.lacked[position]
		}
		if hasCause {
			return
		}
	}
	c.w.fail("stage", "job %s skips input %d, although no earlier job has ever lacked a result for it", x.ID, position)
}

// stageEnded compares what clients see of a job with the ends of its inputs.
func (c *checker) stageEnded(j *record.Job) {
	x, v := c.stage(j.ID), apiconv.Job(j)
	c.lastEnd = c.w.now
	count := map[inputEnd]uint64{}
	for _, end := range x.ends {
		count[end]++
	}
	x.succeeded = v.State == "succeeded"
	x.hasStumbled = x.hasStumbled || !x.succeeded
	if x.succeeded && len(x.earlier) > 0 {
		c.w.stats.stages++
	}
	succeedsWithGaps := x.succeeded && v.Done != x.inputs
	if v.Done != count[hasResult] || v.Skipped != count[wasSkipped] || succeedsWithGaps {
		c.w.fail("stage", "job %s has %d inputs, %d results and %d skipped inputs, but ends as %v", x.ID, x.inputs, count[hasResult], count[wasSkipped], v)
	}
}

// pipelinesEnded reports whether all jobs have succeeded, or cannot be retried any more.
func (c *checker) pipelinesEnded() bool { return c.isIdle() && c.stageToRetry() == nil }

func (c *checker) isIdle() bool { return len(c.state.OpenJobs()) == 0 && c.w.openCalls == 0 }

// stageToRetry returns any job that has not succeeded, or nil.
func (c *checker) stageToRetry() *expectedStage {
	left := slices.DeleteFunc(c.keptStages(), func(x *expectedStage) bool { return x.succeeded || x.mayLackTasks() })
	if len(left) == 0 {
		return nil
	}
	return left[c.w.plan.Seed%uint64(len(left))]
}

// completePipelines continues the jobs that lack inputs. When nothing runs any more, it retries one
// job.
func (c *checker) completePipelines() {
	for _, x := range c.keptStages() {
		if !x.isOverdue {
			c.w.continueStage(x.ID)
		}
	}
	x := c.stageToRetry()
	if x == nil || !c.isIdle() {
		return
	}
	c.w.record("the user retries job %s", x.ID)
	c.w.retryPipeline(x.ID, false, func() { c.checkRetried(x) })
}

// checkRetried checks that the retry of a job lets it succeed, and also the later jobs that no user
// has given up.
func (c *checker) checkRetried(retried *expectedStage) {
	if !c.isIdle() {
		c.w.after(tickTime, func() { c.checkRetried(retried) })
		return
	}
	for _, x := range c.keptStages() {
		givenUp := x.hasOrFollows(func(e *expectedStage) bool { return e.wasGivenUp })
		follows := x.hasOrFollows(func(e *expectedStage) bool { return e == retried })
		mustSucceed := x == retried || (follows && !givenUp)
		if mustSucceed && !x.succeeded && !x.mayLackTasks() {
			c.w.fail("stage", "all causes are gone, but after a retry of job %s, job %s is %v", retried.ID, x.ID, apiconv.Job(c.state.Job(x.ID)))
		}
	}
}

// hasOrFollows reports whether the job or one of those before it has a property.
func (x *expectedStage) hasOrFollows(has func(*expectedStage) bool) bool {
	return has(x) || slices.ContainsFunc(x.earlier, func(e *expectedStage) bool { return e.hasOrFollows(has) })
}

// unfinishedStages describes the jobs that have not succeeded.
func (c *checker) unfinishedStages() (out []string) {
	for _, x := range c.keptStages() {
		if !x.succeeded {
			out = append(out, fmt.Sprint(apiconv.Job(c.state.Job(x.ID))))
		}
	}
	return out
}

// checkPipelineRemovals removes all jobs from a copy of the state, the newest first. No record of a
// link may stay.
func (c *checker) checkPipelineRemovals() {
	r := c.reloaded()
	for _, x := range c.newestFirst() {
		if result := r.state.Step(&record.RemoveJob{ID: x.ID}); result.Code != record.OK {
			c.w.fail("stage", "job %s cannot be removed: %+v", x.ID, result)
		}
	}
	r.state.Settle()
	if err := r.state.CheckRecords(func() error { return nil }); err != nil {
		c.w.fail("stage", "after the removal of all jobs: %v", err)
	}
	// The records that link a job to an earlier one.
	r.records.Scan("jl/", "", func(key string, _ []byte) bool {
		c.w.fail("stage", "the link %s outlives all jobs", key)
		return false
	})
}
