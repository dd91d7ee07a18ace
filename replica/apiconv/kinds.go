package apiconv

import (
	"errors"
	"fmt"
	"slices"

	"farm/api"
	"farm/internal/kinds"
	"farm/internal/names"
	"farm/scheduler"
)

// kindOf returns the kind of work of a task that a worker runs. Only the options count, because the
// scheduler has checked the token's right against them.
func kindOf(o *scheduler.TaskOptions) *kinds.Kind {
	if o == nil {
		return kinds.Of("", "")
	}
	return kinds.OfNeeds(o.Work, o.Needs)
}

// checkKind returns an error if the parts of a submission do not suit its kind.
func checkKind(s *api.Submit) error {
	w := s.Work
	err := kinds.Of(s.Kind, w.Handler).Check(kinds.Code.If(w.Source != "" || w.Call != "" || w.Set != nil) | kinds.Namespace.If(s.Namespace != "") |
		kinds.Files.If(len(w.Files) > 0) | kinds.Batch.If(len(w.Inputs) > 0) | kinds.HandlerName.If(w.Handler != "") | kinds.Input.If(len(w.Input) > 0))
	switch {
	case err != nil:
		return err
	case w.Handler != "":
		return names.Name.Check("handler name", w.Handler)
	case kinds.Hosted(s.Needs):
		return errors.New("the task needs a worker with a handler, but does not call that handler")
	}
	return nil
}

// addKind states the kind of a submission in its options, and adds the capability that it needs.
func addKind(o *scheduler.TaskOptions, s *api.Submit) {
	k := kinds.Of(s.Kind, s.Work.Handler)
	o.Work = k.Stated()
	if need := k.Capability(s.Work.Handler); need != "" {
		o.Needs = append(slices.Clone(o.Needs), need)
		slices.Sort(o.Needs)
		o.Needs = slices.Compact(o.Needs)
	}
}

// checkJobKind returns an error unless a farm of the given level accepts a job with this kind of tasks.
func checkJobKind(spec *api.JobSpec, level uint64) error {
	k := kinds.Of(spec.Kind, spec.Handler)
	switch err := k.CheckLevel(level); {
	case err != nil || k.Name == kinds.Cell && spec.Handler == "":
		return err
	case level < scheduler.StatedKinds:
		return fmt.Errorf("a job of the kind %s needs feature level %d, but the farm has level %d: upgrade all nodes", k.Name, scheduler.StatedKinds, level)
	case spec.Handler != "" && !scheduler.ValidName(spec.Handler):
		return names.Name.Check("handler name", spec.Handler)
	}
	return k.Check(kinds.Code.If(spec.Call != "") | kinds.HandlerName.If(spec.Handler != "") | k.Needs&kinds.Input)
}

// mapInputs returns the inputs of a task of a job. A task of a map has one if its kind has no batches.
func mapInputs(w *api.Work) [][]byte {
	if w.Divisible && len(w.Input) > 0 {
		return [][]byte{w.Input}
	}
	return w.Inputs
}
