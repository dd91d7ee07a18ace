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
	Event       // the event that has opened the job
	created     int64
	number      int // position in the order of creation
	earlier     []*expectedStage
	uses        []record.Use // how the job uses each earlier job
	shape       record.Shape
	inputs      uint64
	wantResults []string // results of a plain loop

	ends            []inputEnd      // newest end of each input
	hasLackedResult map[uint64]bool // inputs that have ever ended without a result
	hasEverFailed   bool            // it has ever ended without success
	succeeded       bool
	wasGivenUp      bool // a user has ever cancelled it
	isOverdue       bool // its tasks may have expired
	isGone          bool // the job was removed or has expired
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
	if stage := c.stages[id]; stage != nil && !stage.isGone {
		return stage
	}
	return nil
}

// keptStages returns the jobs that the farm has, by ID.
func (c *checker) keptStages() (list []*expectedStage) {
	for _, id := range slices.Sorted(maps.Keys(c.stages)) {
		if stage := c.stage(id); stage != nil {
			list = append(list, stage)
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
		result := c.state.Step(cmd)
		c.results = appendResult(c.results, &result)
		if c.world.tracing {
			c.world.traceLine(fmt.Sprintf("entry %d: %s", index, describe(cmd, result)))
		}
		if result.Code == record.OK {
			c.followStageCommand(cmd)
		}
		c.followStageEffects()
	}
	c.state.Settle()
	if restarted != nil {
		c.compareReloaded(restarted, cmds)
	}
	sum := hashBytes(append(c.results, c.effects...))
	c.world.addToHash(fmt.Sprint(index, sum))
	return sum
}

// markOverdue marks the jobs that have ended long ago, and that no younger job can need. Farm may
// let their tasks expire.
func (c *checker) markOverdue() {
	needed := map[*expectedStage]bool{}
	for _, stage := range c.newestFirst() {
		finished := c.state.Job(stage.ID).Finished
		isOld := finished != 0 && c.clock-finished >= record.RetentionAfterJob
		if isOld && !needed[stage] {
			stage.isOverdue = true
		} else if !stage.succeeded {
			for _, earlier := range stage.earlier {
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
func (s *expectedStage) mayLackTasks() bool {
	return s.isOverdue || (!s.succeeded && slices.ContainsFunc(s.earlier, (*expectedStage).mayLackTasks))
}

func (c *checker) followStageCommand(cmd record.Command) {
	switch cmd := cmd.(type) {
	case *record.OpenJob:
		c.addStage(cmd)
	case *record.CancelJob:
		if stage := c.stage(cmd.ID); stage != nil {
			stage.wasGivenUp = true
		}
	case *record.RemoveJob:
		if stage := c.stage(cmd.ID); stage != nil {
			c.world.stats.removed++
			c.followStageRemoval(stage)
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
	event := p.Events[0]
	stage := &expectedStage{Event: event, created: c.state.Job(open.ID).Created, shape: open.Shape, inputs: uint64(event.N), hasLackedResult: map[uint64]bool{}}
	for _, ref := range open.Earlier {
		stage.earlier = append(stage.earlier, c.stage(ref.ID))
		stage.uses = append(stage.uses, ref.Use)
		if ref.Use == record.FromEach {
			stage.inputs = inputsFor(open.Shape, c.stage(ref.ID).inputs)
		}
	}
	for position := range stage.inputs {
		var products []string
		for i, earlier := range stage.earlier {
			switch stage.uses[i] {
			case record.FromEach:
				for _, source := range stage.sources(earlier, position) {
					products = append(products, earlier.wantResults[source])
				}
			case record.FromAll:
				products = append(products, earlier.wantResults...)
			case record.AfterAll: // the stage only waits, and gets no products
			}
		}
		stage.wantResults = append(stage.wantResults, stageResult(stage.Key, position, products))
	}
	c.lastSubmitOrder++
	stage.number = c.lastSubmitOrder
	stage.ends = make([]inputEnd, stage.inputs)
	if c.stages == nil {
		c.stages = map[string]*expectedStage{}
	}
	c.stages[stage.ID] = stage
}

// followStageEffects checks the tasks and jobs that have ended, and the jobs that have expired.
func (c *checker) followStageEffects() {
	effects := c.state.Effects()
	for i := range effects {
		effect := &effects[i]
		c.effects = appendEffect(c.effects, effect)
		switch {
		case effect.Kind == record.JobEnded:
			c.stageEnded(effect.Job)
		case effect.Kind == record.TaskEnded && effect.Task.FoldOf == "" && effect.Task.State.Final():
			// Folds have no inputs.
			c.inputsEnded(effect.Task)
		}
	}
	var expired []*expectedStage
	for _, stage := range c.keptStages() {
		if j := c.state.Job(stage.ID); j == nil || j.Created != stage.created {
			stage.isGone = true // before followStageRemoval, because several jobs can expire together
			expired = append(expired, stage)
		}
	}
	for _, stage := range expired {
		c.world.stats.expired++
		c.followStageRemoval(stage)
	}
}

// followStageRemoval marks a job that was removed or has expired, and checks that no later job can
// still need it.
func (c *checker) followStageRemoval(stage *expectedStage) {
	stage.isGone = true
	for _, later := range c.keptStages() {
		if !later.succeeded && slices.Contains(later.earlier, stage) {
			c.world.fail("stage", "job %s is gone, although job %s has not succeeded", stage.ID, later.ID)
		}
	}
}

// inputsEnded checks the inputs of a task that became final.
func (c *checker) inputsEnded(t *record.Task) {
	stage, span := c.stage(t.Job), t.InputSpan()
	view := apiconv.Task(t) // the task as clients see it
	c.lastEnd = c.world.now
	c.world.stats.Tasks++
	if len(stage.earlier) > 0 && t.ReusedFrom() != "" {
		c.world.stats.reused++
	}
	isRetry := strings.Contains(t.ID, "/") // a replacement extends the ID of its task
	if len(stage.earlier) > 0 && !isRetry && span.Count < stage.batchSize(span.First) {
		c.world.stats.split++
	}
	for i := range int(span.Count) {
		position, failure := span.First+uint64(i), inputError(view, i)
		if stage.ends[position] == hasResult {
			c.world.fail("stage", "input %d of job %s has a result, and ends again in task %s", position, stage.ID, t.ID)
		}
		switch {
		case failure == nil && i < len(view.Results):
			stage.ends[position] = hasResult
			c.checkResult(stage, position, string(view.Results[i]))
		case failure.GetKind() == "skipped":
			stage.ends[position], stage.hasLackedResult[position] = wasSkipped, true
			c.checkSkip(stage, position)
		default:
			stage.ends[position], stage.hasLackedResult[position] = hasFailed, true
		}
	}
}

// inputError returns the error of a task's input, or nil. If the task does not list its failed
// inputs, its own error is that of all inputs.
func inputError(task *api.Task, index int) *api.TaskError {
	if len(task.Failed) == 0 {
		return task.Error
	}
	for _, failed := range task.Failed {
		if int(failed.Index) == index {
			return failed.Error
		}
	}
	return nil
}

// checkResult checks the result of an input, and that its earlier jobs have permitted it to run.
func (c *checker) checkResult(stage *expectedStage, position uint64, result string) {
	if result != stage.wantResults[position] {
		c.world.fail("stage", "input %d of job %s has the result %s, but a plain loop gives %s", position, stage.ID, result, stage.wantResults[position])
	}
	for i, earlier := range stage.earlier {
		lacksResult := func(source uint64) bool { return earlier.ends[source] != hasResult }
		hasProduct := stage.uses[i] == record.FromEach && !slices.ContainsFunc(stage.sources(earlier, position), lacksResult)
		if !earlier.succeeded && !hasProduct {
			c.world.fail("stage", "input %d of job %s has a result before job %s permits it", position, stage.ID, earlier.ID)
		}
	}
}

// checkSkip checks that an earlier job has at some time lacked a result that a skipped input needs.
func (c *checker) checkSkip(stage *expectedStage, position uint64) {
	c.world.stats.skipped++
	for i, earlier := range stage.earlier {
		hasCause := earlier.hasEverFailed
		if stage.uses[i] == record.FromEach {
			hasCause = slices.ContainsFunc(stage.sources(earlier, position), func(source uint64) bool { return earlier.hasLackedResult[source] })
		}
		if hasCause {
			return
		}
	}
	c.world.fail("stage", "job %s skips input %d, although no earlier job has ever lacked a result for it", stage.ID, position)
}

// stageEnded compares what clients see of a job with the ends of its inputs.
func (c *checker) stageEnded(j *record.Job) {
	stage, view := c.stage(j.ID), apiconv.Job(j)
	c.lastEnd = c.world.now
	count := map[inputEnd]uint64{}
	for _, end := range stage.ends {
		count[end]++
	}
	stage.succeeded = view.State == "succeeded"
	stage.hasEverFailed = stage.hasEverFailed || !stage.succeeded
	if stage.succeeded && len(stage.earlier) > 0 {
		c.world.stats.stages++
	}
	succeedsWithGaps := stage.succeeded && view.Done != stage.inputs
	if view.Done != count[hasResult] || view.Skipped != count[wasSkipped] || succeedsWithGaps {
		c.world.fail("stage", "job %s has %d inputs, %d results and %d skipped inputs, but ends as %v", stage.ID, stage.inputs, count[hasResult], count[wasSkipped], view)
	}
}

// pipelinesEnded reports whether all jobs have succeeded, or cannot be retried any more.
func (c *checker) pipelinesEnded() bool { return c.isIdle() && c.stageToRetry() == nil }

func (c *checker) isIdle() bool { return len(c.state.OpenJobs()) == 0 && c.world.openCalls == 0 }

// stageToRetry returns any job that has not succeeded, or nil. It leaves out the jobs whose success
// expired tasks can prevent.
func (c *checker) stageToRetry() *expectedStage {
	left := slices.DeleteFunc(c.keptStages(), func(stage *expectedStage) bool { return stage.succeeded || stage.mayLackTasks() })
	if len(left) == 0 {
		return nil
	}
	return left[c.world.plan.Seed%uint64(len(left))]
}

// completePipelines continues the jobs that lack inputs. When nothing runs any more, it retries one
// job.
func (c *checker) completePipelines() {
	for _, stage := range c.keptStages() {
		if !stage.isOverdue {
			c.world.continueStage(stage.ID)
		}
	}
	stage := c.stageToRetry()
	if stage == nil || !c.isIdle() {
		return
	}
	c.world.recordEvent("the user retries job %s", stage.ID)
	c.world.retryPipeline(stage.ID, plainRetry, func() { c.checkRetried(stage) })
}

// checkRetried checks that the retry of a job lets it succeed, and also the later jobs that no user
// has given up.
func (c *checker) checkRetried(retried *expectedStage) {
	if !c.isIdle() {
		c.world.after(tickTime, func() { c.checkRetried(retried) })
		return
	}
	for _, stage := range c.keptStages() {
		givenUp := stage.hasOrFollows(func(other *expectedStage) bool { return other.wasGivenUp })
		follows := stage.hasOrFollows(func(other *expectedStage) bool { return other == retried })
		mustSucceed := stage == retried || (follows && !givenUp)
		if mustSucceed && !stage.succeeded && !stage.mayLackTasks() {
			c.world.fail("stage", "all causes are gone, but after a retry of job %s, job %s is %v", retried.ID, stage.ID, apiconv.Job(c.state.Job(stage.ID)))
		}
	}
}

// hasOrFollows reports whether the job or one of those before it has a property.
func (s *expectedStage) hasOrFollows(matches func(*expectedStage) bool) bool {
	return matches(s) || slices.ContainsFunc(s.earlier, func(earlier *expectedStage) bool { return earlier.hasOrFollows(matches) })
}

// unfinishedStages describes the jobs that have not succeeded.
func (c *checker) unfinishedStages() (out []string) {
	for _, stage := range c.keptStages() {
		if !stage.succeeded {
			out = append(out, fmt.Sprint(apiconv.Job(c.state.Job(stage.ID))))
		}
	}
	return out
}

// checkPipelineRemovals removes all jobs from a copy of the state, the newest first. No record of a
// link may stay.
func (c *checker) checkPipelineRemovals() {
	reloaded := c.reloaded()
	for _, stage := range c.newestFirst() {
		if result := reloaded.state.Step(&record.RemoveJob{ID: stage.ID}); result.Code != record.OK {
			c.world.fail("stage", "job %s cannot be removed: %+v", stage.ID, result)
		}
	}
	reloaded.state.Settle()
	if err := reloaded.state.CheckRecords(func() error { return nil }); err != nil {
		c.world.fail("stage", "after the removal of all jobs: %v", err)
	}
	reloaded.records.Scan(jobLinkPrefix, "", func(key string, _ []byte) bool {
		c.world.fail("stage", "the link %s outlives all jobs", key)
		return false
	})
}
