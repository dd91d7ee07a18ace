package send

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"

	"farm/internal/api"
	"farm/internal/base/text"
	"farm/internal/command/here"
	"farm/internal/work/kinds"
	"farm/tasks/internal/conn"
	"farm/tasks/internal/job/record"
)

// The farm compares hashes, which cannot tell why an input runs. So a preview compares each
// submission with the last task that had the same input and command.

// maxPreviewLine is the number of bytes of a command line in a preview.
const maxPreviewLine = 200

// Preview returns a sentence for each input that a new job would run. It replaces Open, and changes
// nothing.
func (j *Job) Preview(ctx context.Context, progress *Progress) (sentences []string, err error) {
	if !j.plan.Here || !j.plan.Reuse {
		return nil, fmt.Errorf("%w: a preview needs Here and Reuse", conn.ErrInvalid)
	}
	if j.plan.Spec.IsStage() {
		return nil, fmt.Errorf("%w: what a stage of a pipeline reuses depends on the results of its earlier jobs", conn.ErrInvalid)
	}
	if err := j.Arrive(ctx); errors.Is(err, conn.ErrConflict) {
		j.folderDoubts = []string{"the job would stop: " + err.Error()}
	} else if err != nil {
		return nil, err
	}
	j.prepareReuse()
	if err := j.loadOutputHistory(ctx); err != nil {
		return nil, err
	}
	inputs := j.plan.Inputs
	if j.plan.Listed != nil {
		inputs = j.plan.Listed.All
	} else if j.peekedInputs != nil {
		inputs = j.peekedInputs.All
	}
	for run, err := range j.plannedRuns(ctx, inputs, progress) {
		if err != nil {
			return nil, err
		}
		line, _ := j.plan.Template.Preview(run.input, int64(run.position)+1) // plannedRuns has checked it
		sentences = append(sentences, fmt.Sprintf("would run, because %s: %s", run.reason, text.Clip(line, maxPreviewLine)))
	}
	return sentences, nil
}

// plannedRun is an input that would get no earlier result.
type plannedRun struct {
	input            json.RawMessage
	position, repeat uint64
	reason           string
}

// plannedRuns yields the inputs that would run. An error is the last element.
func (j *Job) plannedRuns(ctx context.Context, inputs iter.Seq2[json.RawMessage, error], progress *Progress) iter.Seq2[plannedRun, error] {
	return func(yield func(plannedRun, error) bool) {
		jobs, err := j.jobsOfCommand(ctx)
		var earlier earlierTasks
		if err == nil {
			earlier, err = j.readEarlier(ctx, slices.Collect(maps.Keys(jobs)))
		}
		if err != nil {
			yield(plannedRun{}, err)
			return
		}
		b := j.newBatcher(progress)
		for input, err := range inputs {
			run := plannedRun{input: input, position: b.first}
			if err == nil {
				run.repeat, run.reason, err = b.explainRun(ctx, input, earlier, jobs)
			}
			if (run.reason != "" || err != nil) && (!yield(run, err) || err != nil) {
				return
			}
			b.nextBatch()
		}
	}
}

// explainRun returns the number of the earlier inputs with the same work, and the reason why the next
// input would run. The reason is empty if the input would reuse the result of its last task.
func (b *batcher) explainRun(ctx context.Context, input json.RawMessage, earlier earlierTasks, jobs map[string]record.Job) (repeat uint64, reason string, err error) {
	b.extendBatch(input)
	msg, err := b.request(ctx, ackOnly)
	if err != nil {
		return 0, "", err
	}
	last := earlier.find(b.compared(input), msg.Work.Repeat)
	reason = cmp.Or(b.noReuseReason, reasonToRun(msg, last, jobs[last.GetJob()]))
	if reason == "" {
		reason, err = b.compareSettings(ctx, msg, last.Id)
	}
	return msg.Work.Repeat, reason, err
}

// jobsOfCommand returns the client's jobs with the same command in the current folder, by their
// IDs.
func (j *Job) jobsOfCommand(ctx context.Context) (map[string]record.Job, error) {
	jobs := map[string]record.Job{}
	for _, listed := range j.donors {
		job, err := j.farm.Job(ctx, listed.Id) // the list lacks the variables
		if err != nil {
			return nil, err
		}
		if slices.Equal(job.Spec.GetArgv(), j.plan.Spec.Argv) {
			jobs[job.Id] = job
		}
	}
	return jobs, nil
}

// reasonToRun returns why a submission cannot get the result of the last task with its input, or
// "". last is that task, or nil if there is none, and job is its job.
func reasonToRun(msg *api.Submit, last *api.Task, job record.Job) string {
	switch {
	case last == nil:
		return "farm has no result of this command for the input"
	case last.State != record.Succeeded:
		return "its last run has not succeeded"
	case last.Superseded:
		return "a later job has run the input with other options"
	case last.Left.GetUnsteady() != "": // Left has the states of the named files after the run
		return fmt.Sprintf("%q has changed during its last run", last.Left.Unsteady)
	}
	if name := here.Changed(job.Spec.GetHere().GetEnv()); name != "" {
		return fmt.Sprintf("the variable %s has changed", name)
	}
	for i, file := range msg.Work.Named {
		if i >= len(last.Left.GetStates()) || last.Named[i].Path != file.Path {
			return "its last run has followed other files"
		}
		if last.Left.States[i] != file.State || last.Named[i].Content != file.Content {
			return fmt.Sprintf("%q has changed", file.Path)
		}
	}
	if msg.ReuseJob != "" && msg.ReuseJob != last.Job {
		return fmt.Sprintf("job %s has changed a folder that it names", msg.ReuseJob)
	}
	return ""
}

// compareSettings is like reasonToRun for the command line, the variables and the demands of a
// task, which take further requests.
func (j *Job) compareSettings(ctx context.Context, msg *api.Submit, taskID string) (string, error) {
	r, err := j.farm.Conn.Do(ctx, &api.Call{Op: &api.Call_GetWork{GetWork: &api.GetWork{Task: taskID}}}, conn.ShortCall)
	if err != nil {
		return "", err
	}
	task, err := j.farm.TaskWithOptions(ctx, taskID)
	if err != nil {
		return "", err
	}
	switch stored := r.GetWork().GetWork(); {
	case !slices.Equal(stored.GetArgv(), msg.Work.Argv), !slices.Equal(stored.GetDeclared(), msg.Work.Declared):
		return "its command line or its declared files differ", nil
	case !slices.Equal(stored.GetEnv(), msg.Work.Env):
		return "--env differs", nil
	case demands(task.Options) != demands(msg):
		return "--cpus, --resource, --label or --use differs", nil
	}
	return "", nil
}

// demands returns a text for what a task asks of its worker, as far as that can change its result.
func demands(s *api.Submit) string {
	labels, _ := kinds.SplitCapabilities(s.GetNeeds())
	return fmt.Sprint(max(s.GetCpus(), 1), s.GetResources(), labels, kinds.GrantsIn(s.GetNeeds()))
}
