package jupyter

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"go/token"
	"go/types"
	"slices"
	"strings"
	"time"

	"farm/cmd/farm/internal/console"
	"farm/internal/work/jsonfit"
	"farm/internal/work/wording"
	"farm/tasks"
)

const (
	// tasksPerSlot is the number of tasks into which %map divides a short list, for each slot of the farm.
	tasksPerSlot = 8
	// maxResultBytes limits the results of %map while each of them still has the description of its type.
	maxResultBytes = 512 << 20
)

// mapList runs %map. The program of its job imports the notebook's namespace, so the function finds
// its variables there.
func (r *run) mapList(s step) error {
	result, function, list := s.args[0], s.args[2], s.args[3]
	if s.args[1] != "=" || !token.IsIdentifier(result) {
		return s.usageError("the name of the result and = must come first")
	}
	scope, err := r.scope(r.name)
	if err != nil {
		return err
	}
	element, err := scope.element(list)
	if err != nil {
		return err
	}
	sig, err := scope.mappable(function, element)
	if err != nil {
		return err
	}
	inputs, err := scope.split(list, 0)
	if err != nil {
		return err
	}
	results, err := r.runJob(scope.mapProgram(r.name, function, element), inputs)
	if failed, ok := errors.AsType[*tasks.InputError](err); ok && r.work.Err() == nil {
		where, e := fmt.Sprintf("%s(%s[%d]) failed", function, list, failed.Position), r.explainCall(failed.Err)
		return &cellError{kind: e.kind, message: where + ": " + e.message, text: where + ":\n" + e.text}
	} else if err != nil {
		return cmp.Or(context.Cause(r.work), err)
	}
	return r.storeParts(r.name, result, "[]"+scope.source(sig.Results().At(0).Type()), results)
}

// explainCall describes the failure of a call, without the frame of the job's own program. The stack of a
// panic is at the end of its message.
func (r *run) explainCall(failure *tasks.TaskError) *cellError {
	e := *failure
	if e.Kind == "compile" {
		return describe(fmt.Errorf("%s\nIf a worker runs an older version of farm, upgrade it: %%map needs this version", e.Message))
	}
	if value, stack, ok := wording.SplitPanic(e.Message); ok {
		e.Kind, e.Message, e.Stack = "panic", value, stack
	}
	e.Stack = slices.DeleteFunc(slices.Clone(e.Stack), func(frame string) bool { return strings.HasPrefix(frame, mapCall+":") })
	return describe(r.explain(&e, r.name, ""))
}

// mappable returns the signature of a function that takes one element, and returns a value and perhaps
// an error.
func (s *scope) mappable(function string, element types.Type) (*types.Signature, error) {
	if err := checkName(function); err != nil {
		return nil, err
	}
	t := s.typeOf(function)
	if t == nil {
		return nil, fmt.Errorf("%w: there is no function %s", tasks.ErrNotFound, function)
	}
	sig, ok := t.Underlying().(*types.Signature)
	if ok = ok && sig.TypeParams().Len() == 0 && sig.Params().Len() == 1 && types.AssignableTo(element, sig.Params().At(0).Type()); ok {
		ok = sig.Results().Len() == 1 || len(jsonfit.Values(sig)) == 1
	}
	if !ok {
		return nil, fmt.Errorf("%s has the type %s, but %%map needs func(%s) T or func(%[3]s) (T, error)", function, s.source(t), s.source(element))
	}
	return sig, nil
}

// mapCall is the function of the job's program.
const mapCall = "NotebookCall"

// mapProgram returns a program whose function mapCall calls a function of the namespace. Its argument and its result
// are parts of lists, with one element each.
func (s *scope) mapProgram(namespace, function string, element types.Type) string {
	var program strings.Builder
	fmt.Fprintf(&program, "import \"farm\"\nimport notebook %q\n", "ns/"+namespace)
	aliases := map[*types.Package]string{s.pkg: "notebook"}
	source := func(t types.Type) string {
		return types.TypeString(t, func(p *types.Package) string {
			if aliases[p] == "" {
				aliases[p] = fmt.Sprint("p", len(aliases))
				fmt.Fprintf(&program, "import %s %q\n", aliases[p], p.Path())
			}
			return aliases[p]
		})
	}
	sig := s.typeOf(function).Underlying().(*types.Signature)
	in, out := source(element), source(sig.Results().At(0).Type())
	call := "out[0] = notebook.%s(in[0])"
	switch { // a nil *MyError must not become an error
	case len(jsonfit.Values(sig)) == 0:
		call = "if e := notebook.%s(in[0]); e != nil { err = e }"
	case sig.Results().Len() == 2:
		call = "if v, e := notebook.%s(in[0]); e != nil { err = e } else { out[0] = v }"
	}
	fmt.Fprintf(&program, `func %s(part []byte) ([]byte, error) {
	var in []%s
	out := make([]%s, 1)
	err := farm.InternalDecodePart(part, &in)
	if err == nil {
		%s
	}
	if err != nil {
		return nil, err
	}
	return farm.InternalEncodePart(&out)
}
`, mapCall, in, out, fmt.Sprintf(call, function))
	return program.String()
}

// runJob returns the results of a program for all inputs, and shows its progress. The first failure or an
// interrupt cancels the job.
func (r *run) runJob(program string, inputs [][]byte) ([][]byte, error) {
	status, err := r.conn.PeekStatus(r.work, false)
	if err != nil {
		return nil, err
	}
	slots := 0
	for _, w := range status.Workers {
		if len(w.Handlers) == 0 {
			slots += w.Slots
		}
	}
	// Each task decodes the variables that the function uses. A map that chose the size of its batches
	// would take that time for the time of the inputs, and give each input a task.
	batch := min(max(len(inputs)/(tasksPerSlot*max(slots, 1)), 1), tasks.MaxChunk)
	job := r.conn.Map(tasks.Map{Source: program, Call: mapCall, Chunk: batch, Timeout: r.timeout}, tasks.Values(inputs))

	bar, total, began := r.out.progressBar(), int64(len(inputs)), time.Now()
	results, size := make([][]byte, 0, total), 0
	defer func() {
		if len(results) == len(inputs) {
			bar.finish(total)
		} else {
			bar.remove()
		}
	}()
	defer repeat(flushEvery, func() {
		_, done := job.Progress()
		left := ""
		if done > 0 {
			left = console.TimeLeft(total-done, float64(done)/time.Since(began).Seconds())
		}
		bar.set(done, total, left)
	})()
	for result, err := range job.Results(r.work) {
		if err != nil {
			return nil, err
		}
		var part []byte
		if err := json.Unmarshal(result, &part); err != nil {
			return nil, err
		}
		size += len(part)
		if size > maxResultBytes {
			return nil, fmt.Errorf("%w: the results have more than %d bytes; \"farm map\" writes more to a file", tasks.ErrLimit, maxResultBytes)
		}
		results = append(results, part)
	}
	return results, nil
}
