package jupyter

import (
	"errors"
	"flag"
	"fmt"
	"go/types"
	"slices"
	"strings"

	"farm/internal/base/text/jsonfit"
	"farm/internal/tables/records"
	"farm/internal/work/taskopts"
	"farm/tasks"
)

// With --from or --from-all, %map is a stage of a pipeline, and its function gets the results of
// earlier jobs in place of the elements of a list. A call does not know its position, so no fold
// can sort the results: the kernel collects them.

// earlierJobs has the values of the flags of %map.
type earlierJobs struct{ from, fromAll, after []string }

func mapFlags(f *flag.FlagSet, o *magicOptions) {
	for name, list := range map[string]*[]string{"from": &o.earlier.from, "from-all": &o.earlier.fromAll, "after": &o.earlier.after} {
		f.Func(name, "", func(id string) error {
			*list = append(*list, id)
			return nil
		})
	}
}

// givesArguments reports whether the function gets results of these jobs.
func (e earlierJobs) givesArguments() bool { return len(e.from)+len(e.fromAll) > 0 }

// describeEarlier returns a text for the digest that identifies the earlier jobs of a map, or "" if
// it has none. For a stage, it also sets m.total.
func (r *run) describeEarlier(m *mapping) (description string, err error) {
	earlier := m.earlier
	if earlier.givesArguments() {
		m.total = 1 // with only --from-all, one call gets all results
	}
	for i, id := range slices.Concat(earlier.from, earlier.fromAll, earlier.after) {
		job, err := r.conn.JobHandle(id).Get(r.workCtx)
		if err != nil {
			return "", err
		}
		if i == 0 && len(earlier.from) > 0 { // one call for each input of the first job of --from
			m.total = int(job.Inputs)
		}
		description += fmt.Sprintln(len(earlier.from), len(earlier.fromAll), id, job.Created.UnixNano())
	}
	return description, nil
}

// stageFunction returns the signature of a function that returns a value and perhaps an error.
// Package tasks checks its parameters.
func (s *scope) stageFunction(function string) (*types.Signature, error) {
	t, err := s.functionType(function)
	if err != nil {
		return nil, err
	}
	if sig, ok := t.Underlying().(*types.Signature); ok && !sig.Variadic() && hasOneResult(sig) {
		return sig, nil
	}
	return nil, fmt.Errorf("%s has the type %s, but %%map needs func(A, ...) T or func(A, ...) (T, error), with a parameter for each earlier job",
		function, s.source(t))
}

// hasOneResult reports whether a function that is not generic returns a value and perhaps an error.
func hasOneResult(sig *types.Signature) bool {
	return sig.TypeParams().Len() == 0 && (sig.Results().Len() == 1 || len(jsonfit.Values(sig)) == 1)
}

// stageSource is the program of a stage.
const stageSource = `import "farm"

type NotebookElement struct{ Part []byte }

func NotebookCall(«parameters») (x NotebookElement, err error) {
	out := make([]«out», 1)
	«call»
	if err == nil {
		x.Part, err = farm.InternalEncodePart(&out)
	}
	return x, err
}
`

// stageProgram is mapping.program for a function that gets the results of earlier jobs.
func (m *mapping) stageProgram(memo mapMemo) string {
	im := newImporter(m.scope, "notebook", memo.Copy)
	var parameters, arguments []string
	for i := range m.signature.Params().Len() {
		arguments = append(arguments, fmt.Sprint("in", i))
		parameters = append(parameters, arguments[i]+" "+im.source(m.signature.Params().At(i).Type(), "p"))
	}
	code := strings.NewReplacer(
		"«parameters»", strings.Join(parameters, ", "),
		"«out»", im.source(m.resultType(), "p"),
		"«call»", m.call(strings.Join(arguments, ", ")),
	).Replace(stageSource)
	return im.lines.String() + code
}

// submitStage completes the spec of submitJob and submits it, for a function that gets the results
// of earlier jobs.
func (r *run) submitStage(m *mapping, memo mapMemo, spec tasks.Map) (*tasks.Job, error) {
	spec.Source = m.stageProgram(memo)
	spec.From, spec.FromAll = m.earlier.from, m.earlier.fromAll
	// Package tasks cannot check a program whose types are in a namespace, so the context gives it
	// the signature. The results are encoded, so later stages see them as []byte.
	encoded := types.NewTuple(types.NewParam(0, nil, "", types.NewSlice(types.Typ[types.Byte])))
	sig := types.NewSignatureType(nil, nil, nil, m.signature.Params(), encoded, false)
	ctx := records.WithSignature(taskopts.AfterCheck(taskopts.Awaited(r.workCtx)), sig)
	job, err := r.conn.Map(spec, nil).Submit(ctx)
	if refusal, ok := errors.AsType[*tasks.MapError](err); ok && errors.Is(err, tasks.ErrInvalid) {
		// Name the user's function in place of the generated one.
		return nil, errors.New(strings.ReplaceAll(refusal.Err.Error(), mapCall, m.function))
	}
	return job, err
}

// storeResults sets the variable to the results of a stage that has succeeded.
func (r *run) storeResults(m *mapping, memo mapMemo) error {
	parts, _, err := r.readyResults(memo.Job)
	if err == nil && len(parts) != m.total {
		err = fmt.Errorf("%w: job %s has %d of its %d results", tasks.ErrNotFound, memo.Job, len(parts), m.total)
	}
	if err != nil {
		return err
	}
	return r.storeParts(r.currentNamespace, m.result, m.listType(), parts)
}

// explainSkipped names the first cause for an input that a job has skipped.
func (r *run) explainSkipped(job string, skipped *tasks.InputError) error {
	earlier, cause, err := r.conn.JobHandle(job).FirstCause(r.waitCtx, skipped.Position)
	if err != nil || cause == nil {
		return skipped
	}
	return fmt.Errorf("%w: job %s has no result for %.100s: %s; the same cell retries it", tasks.ErrSkipped, earlier, cause.Input, cause.Error())
}
