package apiconv

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/internal/work/kinds"
	"farm/internal/work/mapjob"
	"farm/internal/work/taskopts"
	"farm/internal/work/warning"
	"farm/scheduler"
	"farm/scheduler/record"
)

// Requests are idempotent: a request with the ID of an existing task, job or schedule returns the
// existing object, but only if both describe the same work. This file compares the two, which it
// calls "old" and "asked", and writes the message for a conflict.
//
// The work of a task is its namespace, code, handler, program, command line, inputs, arguments and
// files. Other options, such as the queue, do not count.

// difference is one property of a comparison, with its name for the user.
type difference struct {
	name    string
	differs bool
}

// differenceNames returns the names of the properties that differ.
func differenceNames(list ...difference) (names []string) {
	for _, d := range list {
		if d.differs {
			names = append(names, d.name)
		}
	}
	return names
}

// conflictMessage returns the error message about an existing task or job with different work, or
// "" if there are no differences.
func conflictMessage(kind, id, state string, differences []string) string {
	if len(differences) == 0 {
		return ""
	}
	return fmt.Sprintf("%s, but with different %s: %s", warning.ExistingID(kind, id, state), strings.Join(differences, " and "), warning.AnotherID)
}

// TaskConflict compares a submission with the existing task of the same ID. It returns an error
// message if they describe different work, and "" otherwise.
func TaskConflict(task *record.Task, cmd *record.Submit) string {
	return conflictMessage("task", task.ID, task.State.String(), taskDifferences(task, cmd))
}

// taskDifferences returns the names of the properties in which a submission differs from a task.
func taskDifferences(task *record.Task, cmd *record.Submit) []string {
	// A task that is not of the kind Run changes a namespace without a worker, and has no code.
	oldRuns, askedRuns := task.Kind == record.Run, cmd.Kind == record.Run
	switch {
	case oldRuns != askedRuns:
		return []string{"work"}
	case task.Namespace != cmd.Namespace:
		return []string{"namespace"}
	case kindOf(task.Options).Stated() != kindOf(cmd.Options).Stated():
		return []string{"kind"}
	case !oldRuns:
		return nil
	}
	old, asked := attachedTo(task.Options), attachedTo(cmd.Options)
	// If only one call has a program, the other is for a deployment, which chooses the code.
	if task.Namespace != "" && hasProgram(old) != hasProgram(asked) {
		old, asked = onlyInput(old), onlyInput(asked)
	}
	return append(otherWork(task.ReadBody(), cmd.Body), attachmentDifferences(old, asked)...)
}

// KeyHolderConflict returns an error message if a submission cannot take the result of the task that
// holds its unique key, and "" otherwise. holder is nil if the farm no longer keeps that task.
func KeyHolderConflict(holder *record.Task, cmd *record.Submit) string {
	if holder == nil {
		return ""
	}
	askedHandler, holderHandler := kinds.HandlerIn(cmd.Options.Needs), kinds.HandlerIn(holder.Scope().Needs)
	return kinds.OtherOwner(cmd.Options.Unique.Key, askedHandler, holder.ID, holderHandler)
}

// jobConflict compares a request with the existing job of the same ID. It returns an error message
// if they describe different work, and "" otherwise.
func jobConflict(job *record.Job, cmd *record.OpenJob) string {
	differences := append(specDifferences(job.Body, cmd.Body), attachmentDifferences(job.Attached, cmd.Attached)...)
	return conflictMessage("job", job.ID, jobState(job), differences)
}

// specDifferences returns the names of the properties in which two encoded JobSpec messages differ.
func specDifferences(oldBody, askedBody []byte) []string {
	var old, asked api.JobSpec
	if !decodeIfDifferent(oldBody, askedBody, &old, &asked) {
		return nil
	}
	bothHaveFoldArgs := len(old.FoldArgs) > 0 && len(asked.FoldArgs) > 0 // a stored job can lack them
	return differenceNames(
		difference{"kind", kinds.Of(old.Kind, old.Handler).Stated() != kinds.Of(asked.Kind, asked.Handler).Stated()},
		difference{"handler", old.Handler != asked.Handler},
		difference{"code", old.Source != asked.Source},
		difference{"function", old.Call != asked.Call},
		difference{"earlier jobs", !slices.Equal(earlierJobs(&old), earlierJobs(&asked))},
		difference{"groups", shapeOf(&old) != shapeOf(&asked) || !slices.Equal(old.GroupBy, asked.GroupBy)},
		difference{"choice of passing on files", old.PassFiles != asked.PassFiles},
		difference{"fold", old.FoldNamespace != asked.FoldNamespace || old.FoldCall != asked.FoldCall},
		difference{"arguments", bothHaveFoldArgs && !maps.Equal(old.FoldArgs, asked.FoldArgs)},
		difference{"command line", !slices.Equal(old.Argv, asked.Argv)},
		difference{"place (--here)", !proto.Equal(old.Here, asked.Here)},
		difference{"choice of keeping output files", old.KeepFiles != asked.KeepFiles || old.KeepFailedFiles != asked.KeepFailedFiles},
		difference{"files", !maps.EqualFunc(old.Files, asked.Files, bytes.Equal)})
}

// decodeIfDifferent decodes two bodies, and reports whether the caller must compare their fields.
// It reports false if the bytes are equal, and also if this build cannot read one of the bodies.
func decodeIfDifferent(oldBody, askedBody []byte, old, asked proto.Message) bool {
	if bytes.Equal(oldBody, askedBody) {
		return false
	}
	return proto.Unmarshal(oldBody, old) == nil && proto.Unmarshal(askedBody, asked) == nil
}

// keptSettings returns a warning for each setting that an existing job keeps although a request
// asks for another value. These differences are no conflicts, because the results are often the
// same.
func keptSettings(job *record.Job, cmd *record.OpenJob) (sentences []string) {
	var old, asked api.JobSpec
	if !decodeIfDifferent(job.Body, cmd.Body, &old, &asked) {
		return nil
	}
	settings := differenceNames(
		difference{"refuses inputs with unknown fields", old.Strict && !asked.Strict},
		difference{"ignores the unknown fields of inputs", !old.Strict && asked.Strict},
		difference{"folds its results in any order", old.FoldAnyOrder && !asked.FoldAnyOrder},
		difference{"folds its results in the order of the inputs", !old.FoldAnyOrder && asked.FoldAnyOrder},
		difference{"has its earlier choice of the engine", asked.Engine != "" && old.Engine != asked.Engine})
	for _, setting := range settings {
		sentences = append(sentences, fmt.Sprintf("job %s exists already, and still %s; a change needs another ID, with which the work would run twice", job.ID, setting))
	}
	return sentences
}

// scheduleConflict returns an error message that names the differences between a request and the
// existing schedule, or "". Options count here, because all future tasks would otherwise ignore the
// change.
func scheduleConflict(old *record.Schedule, cmd *record.PutSchedule) string {
	differences := differenceNames(
		difference{"times", old.Spec != cmd.Spec},
		difference{"time zone", old.Zone != cmd.Zone},
		difference{"kind", kindOf(old.Task.Options).Stated() != kindOf(cmd.Task.Options).Stated()},
		difference{"namespace", old.Task.Namespace != cmd.Task.Namespace})
	differences = append(differences, otherWork(old.Task.Body, cmd.Task.Body)...)
	differences = append(differences, attachmentDifferences(attachedTo(old.Task.Options), attachedTo(cmd.Task.Options))...)
	if options := scheduleOptionDifferences(old, cmd); len(options) > 0 {
		differences = append(differences, "options ("+strings.Join(options, ", ")+")")
	}
	if len(differences) == 0 {
		return ""
	}
	return fmt.Sprintf("schedule %s exists with different %s: replace it, or use another name", cmd.Name, strings.Join(differences, " and "))
}

// scheduleOptionDifferences returns the names of the options in which a request differs from the
// existing schedule. It compares the options in the form in which clients see them.
func scheduleOptionDifferences(old *record.Schedule, cmd *record.PutSchedule) []string {
	oldTask, askedTask := requestFor(old.Task), requestFor(cmd.Task)
	differences := differenceNames(
		difference{"catch-up", old.CatchUp != cmd.CatchUp},
		difference{"engine", oldTask.Work.GetEngine() != askedTask.Work.GetEngine()})
	oldOpts, askedOpts := taskopts.FromRequest(oldTask), taskopts.FromRequest(askedTask)
	// Retries bring a default backoff, which must not count as a second difference.
	if (oldOpts.Retries > 0) != (askedOpts.Retries > 0) {
		askedOpts.Backoff, askedOpts.BackoffMax = oldOpts.Backoff, oldOpts.BackoffMax
	}
	return append(differences, oldOpts.Differences(&askedOpts)...)
}

// ReuseBodies replaces the body of each submission by the body of the existing task with the
// same ID, if both describe the same work. The scheduler compares the bytes of bodies, but the
// same message can have different encodings.
func ReuseBodies(s *scheduler.State, submits []*record.Submit) {
	for _, cmd := range submits {
		if task := s.HolderOf(cmd.ID); task != nil && TaskConflict(task, cmd) == "" {
			cmd.Body = task.ReadBody()
		}
	}
}

// reuseScheduleBody replaces the body in a command by the body of the existing schedule, if both
// describe the same work. The reason is the same as for ReuseBodies.
func reuseScheduleBody(old *record.Schedule, cmd *record.PutSchedule) {
	var oldWork, askedWork api.Work
	if proto.Unmarshal(old.Task.Body, &oldWork) != nil || proto.Unmarshal(cmd.Task.Body, &askedWork) != nil {
		return
	}
	// The same work can still differ in the notation of its JSON, and in whether it keeps files on
	// request or by default. Only a replacement adopts such changes.
	if !cmd.Replace && len(otherWork(old.Task.Body, cmd.Task.Body)) == 0 {
		askedWork.Input, askedWork.Inputs, askedWork.Originals = oldWork.Input, oldWork.Inputs, oldWork.Originals
		askedWork.KeepFiles, askedWork.Leftovers = oldWork.KeepFiles, oldWork.Leftovers
	}
	if proto.Equal(&oldWork, &askedWork) {
		cmd.Task.Body = old.Task.Body
	}
}

// otherWork returns the names of the properties in which two encoded Work messages differ.
func otherWork(oldBody, askedBody []byte) []string {
	var old, asked api.Work
	if bytes.Equal(oldBody, askedBody) || mapjob.DecodeWork(oldBody, &old) != nil || mapjob.DecodeWork(askedBody, &asked) != nil {
		return nil
	}
	return differenceNames(
		difference{"code", old.Source != asked.Source},
		difference{"function", old.Call != asked.Call},
		difference{"handler", old.Handler != asked.Handler},
		difference{"command line", !slices.Equal(old.Argv, asked.Argv)},
		difference{"environment variables", !slices.Equal(old.Env, asked.Env)},
		difference{"choice of keeping output files", !sameFileChoice(&old, &asked)},
		difference{"input", !sameJSON(old.Input, asked.Input)},
		difference{"inputs", !sameInputs(&old, &asked)},
		difference{"arguments", !maps.Equal(old.Args, asked.Args)},
		difference{"files", !maps.EqualFunc(old.Files, asked.Files, bytes.Equal)},
		difference{"value", !proto.Equal(old.Set, asked.Set)})
}

// sameInputs reports whether a request has the inputs of an existing task. A batch that the farm
// has divided has kept only the first inputs of its request. An input can agree either as the user
// gave it, or as the client has converted it for the function's parameter.
func sameInputs(old, asked *api.Work) bool {
	isDivided := old.DividedAfter > 0 || old.Yielded
	lacksInputs := len(old.Inputs) < len(asked.Inputs) && !isDivided
	if old.First != asked.First || len(old.Inputs) > len(asked.Inputs) || lacksInputs {
		return false
	}
	// An input of a message can lack its JSON. Then only Encoded has it, in farm's own encoding.
	lacksJSON := slices.ContainsFunc(old.Inputs, func(input []byte) bool { return len(input) == 0 })
	if lacksJSON && !slices.EqualFunc(old.Encoded, asked.Encoded, bytes.Equal) {
		return false
	}
	for i := range old.Inputs {
		if !sameJSON(old.Inputs[i], asked.Inputs[i]) && !sameJSON(mapjob.GivenInputs(old)[i], mapjob.GivenInputs(asked)[i]) {
			return false
		}
	}
	return true
}

// sameJSON reports whether two texts contain the same JSON value. It ignores spaces and the
// order of an object's members, but compares every digit of a number.
func sameJSON(a, b []byte) bool {
	if bytes.Equal(a, b) {
		return true
	}
	x, y := decodeJSON(a), decodeJSON(b)
	return x != nil && reflect.DeepEqual(x, y)
}

// decodeJSON returns nil if the text is not valid JSON.
func decodeJSON(text []byte) (value any) {
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	if d.Decode(&value) != nil {
		return nil
	}
	return value
}
