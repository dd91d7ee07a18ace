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

// An ID stands for content. A request with the ID of an existing task, job or schedule returns the
// existing object, but only if both describe the same work. The work of a task is its namespace,
// code, handler, program, command line, inputs, arguments and files. Other options, such as the
// queue, do not count.

// OtherTask compares a submission with the existing task of the same ID. It returns an error
// message if they describe different work, and "" otherwise.
func OtherTask(t *record.Task, c *record.Submit) string {
	return contentError("task", t.ID, t.State.String(), taskDifferences(t, c))
}

// taskDifferences returns the names of the properties in which a submission differs from a task.
func taskDifferences(t *record.Task, c *record.Submit) []string {
	switch {
	case (t.Kind == record.Run) != (c.Kind == record.Run): // only tasks of the kind Run need a worker
		return []string{"work"}
	case t.Namespace != c.Namespace:
		return []string{"namespace"}
	case kindOf(t.Options).Stated() != kindOf(c.Options).Stated():
		return []string{"kind"}
	case t.Kind != record.Run:
		return nil
	}
	had, asked := attachedTo(t.Options), attachedTo(c.Options)
	// If only one call has a program, the other is for a deployment, which chooses the code.
	if t.Namespace != "" && hasProgram(had) != hasProgram(asked) {
		had, asked = onlyInput(had), onlyInput(asked)
	}
	return append(otherWork(t.ReadBody(), c.Body), otherAttachments(had, asked)...)
}

// OtherKeyHolder returns an error message if a submission cannot take the result of the task that
// holds its unique key, and "" otherwise. owner is nil if the farm no longer keeps that task.
func OtherKeyHolder(owner *record.Task, c *record.Submit) string {
	if owner == nil {
		return ""
	}
	return kinds.OtherOwner(c.Options.Unique.Key, kinds.HandlerIn(c.Options.Needs), owner.ID, kinds.HandlerIn(owner.Scope().Needs))
}

// otherJob compares a request with the existing job of the same ID. It returns an error message
// if they describe different work, and "" otherwise.
func otherJob(j *record.Job, c *record.OpenJob) string {
	var old, asked api.JobSpec
	attached := otherAttachments(j.Attached, c.Attached)
	if bytes.Equal(j.Body, c.Body) || proto.Unmarshal(j.Body, &old) != nil || proto.Unmarshal(c.Body, &asked) != nil {
		return contentError("job", j.ID, jobState(j), attached)
	}
	return contentError("job", j.ID, jobState(j), append(differing(
		difference{"kind", kinds.Of(old.Kind, old.Handler).Stated() != kinds.Of(asked.Kind, asked.Handler).Stated()},
		difference{"handler", old.Handler != asked.Handler},
		difference{"code", old.Source != asked.Source},
		difference{"function", old.Call != asked.Call},
		difference{"earlier jobs", !slices.Equal(earlierJobs(&old), earlierJobs(&asked))},
		difference{"fold", old.FoldNamespace != asked.FoldNamespace || old.FoldCall != asked.FoldCall},
		difference{"arguments", len(old.FoldArgs) > 0 && len(asked.FoldArgs) > 0 && !maps.Equal(old.FoldArgs, asked.FoldArgs)}, // a stored job can lack them
		difference{"command line", !slices.Equal(old.Argv, asked.Argv)},
		difference{"place (--here)", !proto.Equal(old.Here, asked.Here)},
		difference{"choice of keeping output files", old.KeepFiles != asked.KeepFiles || old.KeepFailedFiles != asked.KeepFailedFiles},
		difference{"files", !maps.EqualFunc(old.Files, asked.Files, bytes.Equal)}), attached...))
}

// keptSettings returns a sentence for each setting of an existing job that a request would change.
// These are no conflicts, because the results are often the same.
func keptSettings(j *record.Job, c *record.OpenJob) (sentences []string) {
	var old, asked api.JobSpec
	if bytes.Equal(j.Body, c.Body) || proto.Unmarshal(j.Body, &old) != nil || proto.Unmarshal(c.Body, &asked) != nil {
		return nil
	}
	for _, setting := range differing(
		difference{"refuses inputs with unknown fields", old.Strict && !asked.Strict},
		difference{"ignores the unknown fields of inputs", !old.Strict && asked.Strict},
		difference{"folds its results in any order", old.FoldAnyOrder && !asked.FoldAnyOrder},
		difference{"folds its results in the order of the inputs", !old.FoldAnyOrder && asked.FoldAnyOrder},
		difference{"has its earlier choice of the engine", asked.Engine != "" && old.Engine != asked.Engine},
	) {
		sentences = append(sentences, fmt.Sprintf("job %s exists already, and still %s; a change needs another ID, with which the work would run twice", j.ID, setting))
	}
	return sentences
}

// otherSchedule returns an error message that names the differences between a request and the
// existing schedule, or "". Options count here, because all future tasks would otherwise ignore the
// change.
func otherSchedule(old *record.Schedule, c *record.PutSchedule) string {
	what := differing(
		difference{"times", old.Spec != c.Spec},
		difference{"time zone", old.Zone != c.Zone},
		difference{"kind", kindOf(old.Task.Options).Stated() != kindOf(c.Task.Options).Stated()},
		difference{"namespace", old.Task.Namespace != c.Task.Namespace})
	what = slices.Concat(what, otherWork(old.Task.Body, c.Task.Body), otherAttachments(attachedTo(old.Task.Options), attachedTo(c.Task.Options)))
	// Compare the options in the form in which clients see them.
	a, b := schedule(old).Task, schedule(&record.Schedule{Task: c.Task}).Task
	options := differing(
		difference{"catch-up", old.CatchUp != c.CatchUp},
		difference{"engine", a.Work.GetEngine() != b.Work.GetEngine()})
	has, asked := taskopts.FromRequest(a), taskopts.FromRequest(b)
	if (has.Retries > 0) != (asked.Retries > 0) { // retries bring a default backoff
		asked.Backoff, asked.BackoffMax = has.Backoff, has.BackoffMax
	}
	options = append(options, has.Differences(&asked)...)
	if len(options) > 0 {
		what = append(what, "options ("+strings.Join(options, ", ")+")")
	}
	if len(what) == 0 {
		return ""
	}
	return fmt.Sprintf("schedule %s exists with different %s: replace it, or use another name", c.Name, strings.Join(what, " and "))
}

// ReuseBodies replaces the body of each submission by the body of the existing task with the
// same ID, if both describe the same work. The scheduler compares the bytes of bodies, but the
// same message can have different encodings.
func ReuseBodies(s *scheduler.State, submits []*record.Submit) {
	for _, c := range submits {
		if t := s.HolderOf(c.ID); t != nil && OtherTask(t, c) == "" {
			c.Body = t.ReadBody()
		}
	}
}

// keepBody replaces the body in a command by the body of the existing schedule, if both
// describe the same work. The reason is the same as for ReuseBodies.
func keepBody(old *record.Schedule, c *record.PutSchedule) {
	var a, b api.Work
	if old == nil || proto.Unmarshal(old.Task.Body, &a) != nil || proto.Unmarshal(c.Task.Body, &b) != nil {
		return
	}
	if !c.Replace && len(otherWork(old.Task.Body, c.Task.Body)) == 0 { // the notation of JSON does not count
		b.Input, b.Inputs, b.Originals = a.Input, a.Inputs, a.Originals
		b.KeepFiles, b.Leftovers = a.KeepFiles, a.Leftovers
	}
	if proto.Equal(&a, &b) {
		c.Task.Body = old.Task.Body
	}
}

// otherWork returns the names of the properties in which two encoded Work messages differ.
func otherWork(old, asked []byte) []string {
	var a, b api.Work
	if bytes.Equal(old, asked) || proto.Unmarshal(old, &a) != nil || proto.Unmarshal(asked, &b) != nil {
		return nil // this build cannot compare what it cannot read
	}
	return differing(
		difference{"code", a.Source != b.Source},
		difference{"function", a.Call != b.Call},
		difference{"handler", a.Handler != b.Handler},
		difference{"command line", !slices.Equal(a.Argv, b.Argv)},
		difference{"environment variables", !slices.Equal(a.Env, b.Env)},
		difference{"choice of keeping output files", !sameFileChoice(&a, &b)},
		difference{"input", !sameJSON(a.Input, b.Input)},
		difference{"inputs", !sameInputs(&a, &b)},
		difference{"arguments", !maps.Equal(a.Args, b.Args)},
		difference{"files", !maps.EqualFunc(a.Files, b.Files, bytes.Equal)},
		difference{"value", !proto.Equal(a.Set, b.Set)})
}

type difference struct {
	what  string
	found bool
}

func differing(list ...difference) (out []string) {
	for _, d := range list {
		if d.found {
			out = append(out, d.what)
		}
	}
	return out
}

func contentError(kind, id, state string, what []string) string {
	if len(what) == 0 {
		return ""
	}
	return fmt.Sprintf("%s, but with different %s: %s", warning.ExistingID(kind, id, state), strings.Join(what, " and "), warning.AnotherID)
}

// sameInputs reports whether a request b has the inputs of an existing task a. A divided task has
// kept only the first inputs of its request. An input can agree either as the user gave it, or as
// it was fitted to the function's parameter.
func sameInputs(a, b *api.Work) bool {
	isDivided := a.DividedAfter > 0 || a.Yielded
	lacksInputs := len(a.Inputs) < len(b.Inputs) && !isDivided
	if a.First != b.First || len(a.Inputs) > len(b.Inputs) || lacksInputs {
		return false
	}
	// The inputs of a message can exist only in farm's own encoding, which Encoded has.
	lacksJSON := slices.ContainsFunc(a.Inputs, func(j []byte) bool { return len(j) == 0 })
	if lacksJSON && !slices.EqualFunc(a.Encoded, b.Encoded, bytes.Equal) {
		return false
	}
	for i := range a.Inputs {
		if !sameJSON(a.Inputs[i], b.Inputs[i]) && !sameJSON(mapjob.GivenInputs(a)[i], mapjob.GivenInputs(b)[i]) {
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
func decodeJSON(text []byte) (v any) {
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	if d.Decode(&v) != nil {
		return nil
	}
	return v
}
