package outcome

import (
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"farm/internal/agent/leaderstream"
	"farm/internal/api"
	"farm/internal/base/text"
	"farm/internal/base/text/plainjson"
	"farm/internal/work/mapjob"
)

// maxInputError is the maximum size of an error message for one input, in bytes.
const maxInputError = 1 << 10

// InputError is the error of one input of a task.
type InputError struct {
	Index   int
	Message string
}

// Results are the results of a function for the inputs of one task.
type Results struct {
	JSON    [][]byte     // nil for an input that has failed
	Failed  []InputError // errors of single inputs
	Missing []InputError // reasons why JSON cannot represent results
	Encoded [][]byte     // results for a fold in farm's own encoding, if JSON cannot represent all of them
	Exact   [][]byte     // results, or the value of a cell, in farm's own encoding for clients in Go
	Type    string       // type of the results for a fold
}

// Add adds the result of the next input. encoded can be nil. missing is the reason why there is no
// JSON or why it lacks data, or empty.
func (r *Results) Add(resultJSON, encoded []byte, missing string) {
	i := len(r.JSON)
	if encoded != nil {
		// Earlier results without an encoded form get nil.
		r.Encoded = append(r.Encoded, make([][]byte, i+1-len(r.Encoded))...)
		r.Encoded[i] = encoded
	}
	if missing != "" {
		r.Missing = append(r.Missing, InputError{Index: i, Message: text.Clip(missing, maxInputError)})
		resultJSON = plainjson.OrNull(resultJSON)
	}
	r.JSON = append(r.JSON, resultJSON)
}

// AddExact gives the last result its form for clients in Go, which can be nil.
func (r *Results) AddExact(exact []byte) {
	if exact != nil {
		// Earlier results without an exact form get nil.
		r.Exact = append(r.Exact, make([][]byte, len(r.JSON)-len(r.Exact))...)
		r.Exact[len(r.JSON)-1] = exact
	}
}

// AddError adds the error of the next input.
func (r *Results) AddError(message string) {
	r.Failed = append(r.Failed, InputError{Index: len(r.JSON), Message: text.Clip(message, maxInputError)})
	r.JSON = append(r.JSON, nil)
}

// FailMissing lets the inputs fail whose results have no JSON, unless a fold takes the results in
// farm's own encoding. A result whose JSON only lacks fields stays if it has its exact form, which a
// stage or a client in Go can take.
func (r *Results) FailMissing() {
	if len(r.Missing) == 0 {
		return
	}
	for _, missing := range r.Missing {
		isEncoded := missing.Index < len(r.Encoded) && r.Encoded[missing.Index] != nil
		isPartial := !mapjob.LacksJSON(r.JSON[missing.Index]) && missing.Index < len(r.Exact) && r.Exact[missing.Index] != nil
		if !isEncoded && !isPartial {
			r.JSON[missing.Index] = nil
			r.Failed = append(r.Failed, missing)
		}
	}
	slices.SortFunc(r.Failed, func(a, b InputError) int { return a.Index - b.Index })
}

// Size returns the bytes of the results.
func (r *Results) Size() (n int) {
	for i := range r.JSON {
		n += len(r.JSON[i])
	}
	for i := range r.Encoded {
		n += len(r.Encoded[i])
	}
	for i := range r.Exact {
		n += len(r.Exact[i])
	}
	return n
}

// Failure returns the failure of a task for which some inputs have failed. message describes the
// first of them.
func (r *Results) Failure(message string) *Failure { return InputsFailed(message, len(r.Failed)) }

// InputsFailed is Results.Failure for a number of failed inputs.
func InputsFailed(message string, count int) *Failure {
	if n := count - 1; n > 0 {
		message += fmt.Sprintf(" (%d other inputs of the task failed too)", n)
	}
	return &Failure{Kind: Call, Message: message}
}

// TooManyResults returns the failure of a task whose results together exceed a limit.
func TooManyResults(bytes, limit int) *Failure {
	return &Failure{Kind: Limit, Message: fmt.Sprintf("results: %d bytes is over the limit of %d; give each task fewer inputs (--chunk)", bytes, limit)}
}

// addTo adds the results and the errors of single inputs to an outcome.
func (r *Results) addTo(o *api.Outcome) {
	o.Results, o.Encoded, o.Exact, o.ResultType = r.JSON, r.Encoded, r.Exact, r.Type
	if len(r.Failed)+len(r.Missing) == 0 {
		return
	}
	failed := map[int]*api.TaskError{}
	for _, inputErr := range r.Failed {
		failed[inputErr.Index] = text.TaskError(Call, inputErr.Message, nil)
		o.Failed = append(o.Failed, &api.InputError{Index: uint32(inputErr.Index), Error: failed[inputErr.Index]})
	}
	for _, inputErr := range r.Missing {
		if e := failed[inputErr.Index]; e != nil { // FailMissing has let this input fail
			e.Kind = Limit
			continue
		}
		kind := Limit
		if inputErr.Index < len(r.JSON) && !mapjob.LacksJSON(r.JSON[inputErr.Index]) { // the JSON only lacks fields
			kind = Call
		}
		o.Missing = append(o.Missing, &api.InputError{Index: uint32(inputErr.Index), Error: &api.TaskError{Kind: kind, Message: inputErr.Message}})
	}
}

// FillResults adds the results of a successful attempt to its outcome. It returns a failure if the
// farm cannot store them.
func (l Limits) FillResults(o *api.Outcome, r *Results) *Failure {
	r.addTo(o)
	if n := leaderstream.OutcomeSize(&api.Outcome{Results: o.Results, Encoded: o.Encoded, Missing: o.Missing}); n > maxResults && !l.Chunks {
		o.Value, o.Type, o.Results, o.Encoded, o.Missing = nil, "", nil, nil, nil
		return TooManyResults(n, maxResults)
	}
	return nil
}

// FillPartial adds the results of the successful inputs and the errors of the others to the
// outcome. If they are too large, it adds none, and all inputs count as failed.
func (l Limits) FillPartial(o *api.Outcome, r *Results) {
	if len(r.Failed) == 0 {
		return
	}
	r.addTo(o)
	errorBytes := 0
	for _, inputErr := range o.Failed {
		errorBytes += proto.Size(inputErr.Error)
	}
	// Large results can move into chunks, but the errors cannot.
	chunksHelp := l.Chunks && errorBytes <= maxFailedBytes
	if errorBytes+leaderstream.OutcomeSize(o) > MaxBytes && !chunksHelp {
		o.Results, o.Failed, o.Missing, o.Encoded, o.Exact, o.ResultType = nil, nil, nil, nil, nil, ""
	}
}

// DoneInputs returns the number of inputs of the job for which the attempt has a result. A
// stopped attempt has none.
func DoneInputs(assign *api.Assign, o *api.Outcome, failure *Failure) uint64 {
	switch {
	case assign.Fold && failure == nil && (len(assign.Results) > 0 || assign.LargeResult != nil || len(o.Value)+len(o.ValueMissing) > 0):
		return 1 // the function of the fold was called, so the task has the fold's value
	case assign.Job == "" || assign.Fold:
		return 0
	case failure == nil:
		return uint64(max(len(o.Results), 1)) // a task with one value has no list of results
	}
	return uint64(len(o.Results) - len(o.Failed))
}
