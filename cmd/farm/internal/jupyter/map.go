package jupyter

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"go/token"
	"go/types"
	"slices"
	"strings"
	"time"

	"farm/cmd/farm/internal/view/console"
	"farm/internal/engine/cell"
	"farm/internal/namespace"
	"farm/internal/work/taskopts"
	"farm/internal/work/warning"
	"farm/tasks"
)

// %map is a job that needs no kernel once it has its inputs:
//
//   - Its calls run with a copy of the notebook's namespace, so no later cell changes what they
//     compute.
//   - Its fold collects the results in a second namespace. With the last one, it submits the tasks
//     that set the notebook's variable (see mapSource).
//   - A memo (mapMemo), which the kernel stores in the farm, names the job until a kernel has seen
//     its success. The ID of the job contains a hash of all that it computes, so a cell with the
//     same hash continues it. Any other %map for the variable ends it.
//
// mapList checks the types (checkMap), copies the namespace and picks the job (chooseJob), submits
// the job and waits for it (runJob), and waits until the variable has the results (awaitStore).

const (
	// tasksPerSlot is the number of tasks into which %map divides a short list, for each slot of
	// the farm.
	tasksPerSlot = 8
)

// errMapNeedsVM is the refusal of a namespace that the program of the job cannot import.
var errMapNeedsVM = errors.New("%map needs the engine vm, but this namespace uses yaegi: " +
	"use %scatter, %%px and %gather, or continue in a new namespace with %ns NAME")

// mapNeedsVM returns errMapNeedsVM. It adds a step to the advice if a new namespace would use yaegi
// too.
func mapNeedsVM() error {
	if taskopts.ConfiguredEngine() == "" {
		return errMapNeedsVM
	}
	return fmt.Errorf("%w, in a kernel without %s", errMapNeedsVM, taskopts.EngineVariable)
}

// mapping describes one %map.
type mapping struct {
	// These fields come from the line "%map result = function list".
	notebook               string // the namespace in which the cell runs
	result, function, list string
	earlier                earlierJobs

	// checkMap sets these fields.
	scope     *scope     // of the notebook, and after chooseJob of the job's copy
	element   types.Type // of the list
	signature *types.Signature

	// readInputs sets these fields.
	total  int      // number of the calls
	inputs [][]byte // parts with one element each
	digest string   // hash of everything that decides the results
}

// isStage reports whether earlier jobs give the arguments of the function, in place of a list.
func (m *mapping) isStage() bool { return m.list == "" }

// resultType returns the type of the result of one call.
func (m *mapping) resultType() types.Type { return m.signature.Results().At(0).Type() }

// listType returns the type of the variable for the results.
func (m *mapping) listType() string { return "[]" + m.scope.source(m.resultType()) }

// declaration returns the cell that declares the variable for the results, or "" if the scope has
// that variable with the right type.
func (m *mapping) declaration(in *scope) string {
	if in.hasType(m.result, m.listType()) {
		return ""
	}
	return fmt.Sprintf("var %s %s", m.result, m.listType())
}

// mapList runs %map.
func (r *run) mapList(s step) error {
	m := &mapping{notebook: r.currentNamespace, result: s.args[0], function: s.args[2], list: strings.Join(s.args[3:], ""), earlier: s.options.earlier}
	switch {
	case s.args[1] != "=" || !token.IsIdentifier(m.result):
		return s.usageError("the name of the result and = must come first")
	case m.isStage() != m.earlier.givesArguments(): // both a list and earlier results, or neither
		return s.usageError("the function needs either a list, or --from or --from-all")
	}
	if err := r.checkMap(m, r.currentNamespace); err != nil {
		return err
	}
	memo, continued, err := r.chooseJob(m)
	if err != nil {
		return err
	}
	if engine, _ := namespace.EngineOf(m.scope.items); engine == namespace.EngineYaegi && m.total > 0 {
		return errors.Join(mapNeedsVM(), r.forgetMap(m.result, ""))
	}
	if m.total == 0 {
		r.out.progressBar().finish(0)
		err = r.storeParts(r.currentNamespace, m.result, m.listType(), nil)
	} else if err = r.runJob(m, memo, continued); err == nil {
		err = r.awaitStore(m, memo, continued)
	}
	if err != nil {
		return cmp.Or(context.Cause(r.workCtx), err)
	}
	return r.forgetMap(m.result, "")
}

// checkMap sets the scope and the types of a map from a namespace.
func (r *run) checkMap(m *mapping, namespace string) (err error) {
	if m.scope, err = r.scope(namespace); err != nil {
		return err
	}
	if m.isStage() {
		m.signature, err = m.scope.stageFunction(m.function)
	} else if m.element, err = m.scope.elementType(m.list); err == nil {
		m.signature, err = m.scope.mappable(m.function, m.element)
	}
	if err != nil {
		return err
	}
	// Check the declaration of the result now, and not after hours of work.
	if declaration := m.declaration(m.scope); declaration != "" {
		_, err = r.scopeAfter(namespace, cell.Replacing(declaration))
		return r.explainTask(err, namespace, declaration)
	}
	return nil
}

// explainCall describes the failure of a call, without the frame of the job's own program. The
// stack of a panic is at the end of its message.
func (r *run) explainCall(failure *tasks.TaskError) *cellError {
	trimmed := *failure
	if trimmed.Kind == "compile" {
		return asCellError(errors.New(trimmed.Message))
	}
	if value, stack, ok := warning.SplitPanic(trimmed.Message); ok {
		trimmed.Kind, trimmed.Message, trimmed.Stack = "panic", value, stack
	}
	trimmed.Stack = slices.DeleteFunc(slices.Clone(trimmed.Stack), func(frame string) bool { return strings.HasPrefix(frame, mapCall+":") })
	return asCellError(r.explainTask(&trimmed, r.currentNamespace, ""))
}

// functionType returns the type of the function with a name.
func (s *scope) functionType(function string) (types.Type, error) {
	if err := checkName(function); err != nil {
		return nil, err
	}
	t := s.typeOf(function)
	if t == nil {
		return nil, fmt.Errorf("%w: there is no function %s", tasks.ErrNotFound, function)
	}
	return t, nil
}

// mappable returns the signature of a function that takes one element, and returns a value and
// perhaps an error.
func (s *scope) mappable(function string, element types.Type) (*types.Signature, error) {
	t, err := s.functionType(function)
	if err != nil {
		return nil, err
	}
	sig, ok := t.Underlying().(*types.Signature)
	takesElement := ok && sig.Params().Len() == 1 && types.AssignableTo(element, sig.Params().At(0).Type())
	if !takesElement || !hasOneResult(sig) {
		return nil, fmt.Errorf("%s has the type %s, but %%map needs func(%s) T or func(%[3]s) (T, error)", function, s.source(t), s.source(element))
	}
	return sig, nil
}

// runJob starts or continues the job, and shows its progress until it has all results. The first
// failure or an interrupt cancels the job.
func (r *run) runJob(m *mapping, memo mapMemo, continued bool) (err error) {
	bar := r.out.progressBar()
	total := int64(m.total)
	defer func() {
		if err == nil {
			bar.finish(total)
			return
		}
		bar.remove()
		_, failed := errors.AsType[*tasks.InputError](err)
		if failed || errors.Is(context.Cause(r.workCtx), errInterrupted) {
			_, _ = r.conn.JobHandle(memo.Job).Cancel(r.waitCtx) // the cell has an error already
		}
		err = r.explainJob(m, memo, err)
	}()
	stopProgress := r.showProgress(bar, memo.Job, total)
	defer stopProgress()
	submitErr := r.submitJob(m, memo, continued)
	if submitErr != nil {
		// Failed includes the cancelled tasks. If a call has really failed, report its error below
		// instead.
		if job, err := r.conn.JobHandle(memo.Job).Get(r.workCtx); err != nil || job.Failed == job.Cancelled {
			return submitErr
		}
	}
	// Read the results only to find the first failure.
	for _, err := range r.conn.JobHandle(memo.Job).Results(r.workCtx) {
		if err != nil {
			return err
		}
	}
	if submitErr != nil {
		return submitErr
	}
	_, err = r.conn.JobHandle(memo.Job).Wait(r.workCtx)
	return err
}

// submitJob hands all inputs to the farm. In a continued job, the inputs that have failed run
// again.
func (r *run) submitJob(m *mapping, memo mapMemo, continued bool) error {
	status, err := r.conn.PeekStatus(r.workCtx, false)
	if err != nil {
		return err
	}
	slots := 0
	for _, w := range status.Workers {
		if len(w.Handlers) == 0 { // a worker with handlers runs no cells
			slots += w.Slots
		}
	}
	// Each task must decode the variables that the function uses, so it pays to give a task many
	// inputs from the start of the job.
	chunk := min(max(m.total/(tasksPerSlot*max(slots, 1)), 1), tasks.MaxChunk)
	spec := tasks.Map{ID: memo.Job, Call: mapCall, Chunk: chunk, Timeout: r.timeout, StopAfter: 1, After: m.earlier.after}
	if taskopts.ConfiguredEngine() != "" {
		spec.Engine = namespace.EngineVM // the program imports the copy of the namespace
	}
	submit := r.submitList
	if m.isStage() {
		submit = r.submitStage
	}
	job, err := submit(m, memo, spec)
	if err != nil || !continued {
		return err
	}
	// A stage without failures of its own can still wait for a failed input of an earlier job.
	if job.Failed+job.FoldFailed > 0 || job.IsStage() {
		_, err = r.conn.JobHandle(memo.Job).Retry(r.workCtx)
	}
	return err
}

// submitList completes the spec of submitJob and submits it, for a function that gets the elements
// of a list.
func (r *run) submitList(m *mapping, memo mapMemo, spec tasks.Map) (*tasks.Job, error) {
	spec.Source = m.program(memo)
	spec.FoldNamespace = memo.foldNamespace()
	spec.FoldCall = mapFold
	spec.FoldAnyOrder = true // each result has its position
	inputs := make([]mapElement, len(m.inputs))
	for i, part := range m.inputs {
		inputs[i] = mapElement{Position: i, Part: part}
	}
	return r.conn.Map(spec, tasks.Values(inputs)).Submit(taskopts.Awaited(r.workCtx))
}

// showProgress shows the progress of a job until stop is called.
func (r *run) showProgress(bar *progressBar, id string, total int64) (stop func()) {
	ctx, cancel := context.WithCancel(r.workCtx)
	began := time.Now()
	// A continued job has results already, which must not count for the speed.
	const unknown = -1
	doneAtStart := int64(unknown)
	stopTimer := startTicker(flushInterval, func() {
		job, err := r.conn.JobHandle(id).Get(ctx)
		if err != nil { // the job may not exist yet
			return
		}
		done, timeLeft := int64(job.Done), ""
		if doneAtStart == unknown {
			doneAtStart = done
		}
		if done > doneAtStart {
			perSecond := float64(done-doneAtStart) / time.Since(began).Seconds()
			timeLeft = console.TimeLeft(total-done, perSecond)
		}
		bar.set(done, total, timeLeft)
	})
	return func() {
		cancel()
		stopTimer()
	}
}

// explainJob names the element of a failed call, and tells the user about the results that the job
// has.
func (r *run) explainJob(m *mapping, memo mapMemo, err error) error {
	if job, _ := r.conn.JobHandle(memo.Job).Get(r.waitCtx); job != nil && job.Done > 0 {
		r.out.note("Job %s has some results. The same cell continues it, and \"%%partial values, positions = %s\" reads them.", memo.Job, m.result)
	}
	failed, ok := errors.AsType[*tasks.InputError](err)
	if !ok || r.workCtx.Err() != nil {
		return err
	}
	if errors.Is(failed, tasks.ErrSkipped) {
		return r.explainSkipped(memo.Job, failed)
	}
	cause := r.explainCall(failed.Err)
	where := fmt.Sprintf("%s(%s[%d]) failed", m.function, m.list, failed.Position)
	if m.isStage() {
		where = fmt.Sprintf("%s failed for input %d, %.100s", m.function, failed.Position, failed.Input)
	}
	return &cellError{kind: cause.kind, message: where + ": " + cause.message, text: where + ":\n" + cause.text}
}

// awaitStore returns when the variable has the results of a finished job. An interrupt does not
// stop it.
func (r *run) awaitStore(m *mapping, memo mapMemo, continued bool) error {
	job, err := r.conn.JobHandle(memo.Job).Get(r.waitCtx)
	switch {
	case err != nil:
		return err
	case job.State == "cancelled":
		return fmt.Errorf("job %s: %w; the same cell continues it", job.ID, tasks.ErrCancelled)
	case job.Disturbed != "": // something else has changed the namespace of the fold
		return job.FoldError()
	case job.State != "succeeded": // FirstError is the ID of the first failed or cancelled task
		_, err = r.conn.Wait(r.waitCtx, job.FirstError)
		return fmt.Errorf("job %s could not collect its results: %w", job.ID, err)
	case memo.LacksFold:
		return r.storeResults(m, memo)
	}
	// The fold has submitted the tasks that declare and set the variable.
	stored, err := r.conn.Wait(r.waitCtx, memo.storeID())
	if memo.Declaration != "" {
		// If the declaration has failed, the storing task reports the same error.
		if declared, _ := r.conn.Wait(r.waitCtx, memo.declareID()); declared != nil {
			r.showRemoved(r.currentNamespace, declared)
		}
	}
	// Set the variable again if the outcome of the storing task is unknown, or if the job began in
	// an earlier cell, because other cells can have changed the variable since.
	if stored == nil || continued {
		err = r.storeAgain(m, memo)
	}
	if err != nil {
		return fmt.Errorf("job %s could not set %s: %w", job.ID, m.result, err)
	}
	if copied, err := r.conn.Namespace(memo.Copy).Show(r.waitCtx); err == nil && copied.Version != memo.Version {
		r.io.Message("%s has changed variables, but only in the job's copy of the namespace", m.function)
	}
	return nil
}

// storeAgain declares and sets the variable for the results, as the fold does at the end of the
// job, but for the present state of the notebook.
func (r *run) storeAgain(m *mapping, memo mapMemo) error {
	current, err := r.scope(r.currentNamespace)
	if err != nil {
		return err
	}
	if declaration := m.declaration(current); declaration != "" {
		if err := r.runDeclaration(r.currentNamespace, declaration); err != nil {
			return err
		}
	}
	_, err = r.conn.Run(r.waitCtx, tasks.Task{Namespace: memo.foldNamespace(), Source: m.storeCell()})
	return err
}
