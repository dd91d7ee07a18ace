package apiconv

import (
	"fmt"
	"strings"
	"time"

	"farm/internal/api"
	"farm/internal/work/kinds"
	"farm/internal/work/mapjob"
	"farm/internal/work/resources"
	"farm/internal/work/taskopts"
	"farm/scheduler"
	"farm/scheduler/record"
)

// The retry of a job handles each failed or cancelled task with record.Replace commands. Most tasks
// get replacements, the items of these commands: one new task for each input without a result. A
// command without items lets a task run again as it is, or only folds its results.
//
// The retries of a job are numbered, and such a number is called a round. It has nothing to do with
// the rounds of a loop. retry.go chooses the tasks, and this file creates the commands for one
// task.

// maxReplaceBytes limits the size of the new tasks in one Replace command. A single task may be
// larger.
const maxReplaceBytes = 256 << 10

// retryCommands returns the commands that retry one task of a job.
func retryCommands(s *scheduler.State, req *api.RetryJob, job *record.Job, task *record.Task) ([]*record.Replace, error) {
	// A task with dependencies is replaced, because it cannot always wait for them again.
	hasDependencies := task.Options != nil && len(task.Options.After) > 0
	resumesCancelled := job.Resuming && task.State == record.Cancelled && !hasDependencies
	// A skipped batch never ran, because earlier jobs lack results, so it stays in one piece. But
	// the fold of a job has already passed the batch, and knows only the positions of replacements.
	staysBatch := task.WasSkipped() && job.Fold == ""
	runsAsItIs := (resumesCancelled || staysBatch) && !changesLimits(req, task)
	// OnlyUnfolded means that the task lacks nothing but the fold of its results.
	if runsAsItIs || s.OnlyUnfolded(task) {
		return []*record.Replace{replaceWithoutItems(req, task)}, nil
	}
	cmds, err := ReplaceCommands(req, task)
	if err != nil {
		return nil, err
	}
	if s.HasCheckpoint(task.ID) {
		keepCheckpoints(cmds, task)
	}
	for _, cmd := range cmds {
		raiseTimeout(req, task, cmd)
	}
	return cmds, nil
}

// changesLimits reports whether a retry asks for other CPUs, memory or time than a task has. New
// limits apply neither to fold tasks nor to tasks that need no worker.
func changesLimits(req *api.RetryJob, task *record.Task) bool {
	if task.FoldOf != "" || task.Kind != record.Run {
		return false
	}
	var current resources.Amounts
	if task.Options != nil && task.Options.Requires != nil {
		current = task.Options.Requires.Amounts
	}
	otherCPUs := req.Cpus != 0 && req.Cpus != current.CPUs
	otherMemory := req.Memory != 0 && req.Memory != current.Memory
	otherTimeout := req.Timeout != 0 && req.Timeout != task.Timeout
	return otherCPUs || otherMemory || otherTimeout
}

// replaceWithoutItems returns the command that retries a task without replacements.
func replaceWithoutItems(req *api.RetryJob, task *record.Task) *record.Replace {
	cmd := &record.Replace{Job: req.Id, Round: req.Round, Task: task.ID, Last: true}
	raiseTimeout(req, task, cmd)
	return cmd
}

// raiseTimeout gives the command that retries a task the timeout req.LeastTimeout, if the task has
// a lower time limit and the command sets no timeout.
func raiseTimeout(req *api.RetryJob, task *record.Task, cmd *record.Replace) {
	if task.Kind != record.Run { // no worker runs the task
		return
	}
	isCommand := kindOf(task.Options).Name == kinds.Command
	limit := taskopts.TimeLimit(time.Duration(task.Timeout), isCommand)
	if cmd.Timeout == 0 && int64(limit) < req.LeastTimeout {
		cmd.Timeout = req.LeastTimeout
	}
}

// ReplaceCommands returns the commands that replace a failed task by tasks that try its inputs
// again. There is always at least one command, and the last one has the flag Last.
func ReplaceCommands(req *api.RetryJob, task *record.Task) (cmds []*record.Replace, err error) {
	items, err := replacementsFor(task, req.Round)
	if err != nil {
		return nil, err
	}
	for {
		cmd := &record.Replace{Job: req.Id, Round: req.Round, Task: task.ID, CPUs: req.Cpus, Memory: req.Memory, Timeout: req.Timeout}
		size := 0
		for len(items) > 0 && len(cmd.Items) < record.MaxReplacements {
			item := items[0]
			if size > 0 && size+len(item.Body) > maxReplaceBytes {
				break
			}
			size += len(item.Body)
			cmd.Items = append(cmd.Items, item)
			items = items[1:]
		}
		cmd.Last = len(items) == 0
		cmds = append(cmds, cmd)
		if cmd.Last {
			return cmds, nil
		}
	}
}

// replacementsFor returns the tasks that try a failed task again, one for each input without a
// result. Their IDs have the form TASK/INDEX/rROUND, or TASK/rROUND for a task with a single input.
func replacementsFor(task *record.Task, round uint64) ([]record.Replacement, error) {
	if task.State == record.Succeeded {
		return nil, nil // only the fold of its result is missing
	}
	baseID := trimRetrySuffix(task.ID)
	singleID := fmt.Sprintf("%s/r%d", baseID, round)
	if task.FoldOf != "" { // a fold task is repeated as a whole
		return []record.Replacement{{ID: singleID, Body: task.ReadBody()}}, nil
	}
	work, err := Work(task)
	if err != nil {
		return nil, err
	}
	inputCount := len(work.Inputs)
	wasDivided := work.DividedAfter != 0
	if inputCount <= 1 && !wasDivided { // the body needs no change
		return []record.Replacement{{ID: singleID, Body: task.ReadBody()}}, nil
	}
	// CutInputs removes all inputs from work, and selectInputs puts one range of them back.
	selectInputs := mapjob.CutInputs(work)
	work.DividedAfter = 0 // the replacements are new tasks
	var replacements []record.Replacement
	for _, i := range inputsWithoutResult(Task(task), inputCount) {
		selectInputs(i, i+1)
		body, err := bodyOf(work)
		if err != nil {
			return nil, err
		}
		id := singleID
		if inputCount > 1 {
			id = fmt.Sprintf("%s/%d/r%d", baseID, i, round)
		}
		replacements = append(replacements, record.Replacement{ID: id, Body: body})
	}
	return replacements, nil
}

// trimRetrySuffix returns the ID of a task without the suffix that names a round, such as "/r2".
func trimRetrySuffix(id string) string {
	const marker = "/r"
	if i := strings.LastIndex(id, marker); i > 0 && strings.Trim(id[i+len(marker):], "0123456789") == "" {
		return id[:i]
	}
	return id
}

// keepCheckpoints lets each item in the result of ReplaceCommands take over the checkpoint of its
// input. The items have the order of the inputs without a result.
func keepCheckpoints(cmds []*record.Replace, task *record.Task) {
	indexes := []int{0} // for a task with a single input
	if work, err := Work(task); err == nil && len(work.Inputs) > 1 {
		indexes = inputsWithoutResult(Task(task), len(work.Inputs))
	}
	for _, cmd := range cmds {
		for _, i := range indexes[:len(cmd.Items)] {
			cmd.Checkpoints = append(cmd.Checkpoints, uint32(i))
		}
		indexes = indexes[len(cmd.Items):]
	}
}
