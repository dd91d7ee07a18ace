package job

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"slices"

	"farm/cmd/farm/internal/cli/connect"
	"farm/cmd/farm/internal/view/datafile"
	"farm/internal/base/text/present"
)

// previewReuse carries out "farm run --preview --here --reuse". It prints the first command lines
// like any preview, and then names each input that would run, because the farm has no earlier
// result for it. It creates no farm.
func (a *actions) previewReuse(ctx context.Context, opts *runOptions) error {
	in, err := opts.openInputs(ctx)
	if err != nil {
		return err
	}
	var inputs []json.RawMessage // standard input can be read only once
	for input, err := range in.Lines {
		if err != nil {
			return err
		}
		if len(inputs) == maxPreviewed {
			a.io.Message("the preview covers only the first %d inputs", maxPreviewed)
			break
		}
		inputs = append(inputs, slices.Clone(input))
	}
	if err := a.printLines(opts, datafile.Head(inputSeq(inputs))); err != nil {
		return err
	}
	err = a.tellWhatRuns(ctx, opts, in, inputs)
	switch {
	case errors.Is(err, connect.ErrNoFarm):
		a.io.Message("all inputs would run, because this folder has no farm with earlier results")
	case err != nil:
		a.io.Message("cannot tell which inputs would run: %v", err)
	}
	return context.Cause(ctx)
}

// maxPreviewed is the number of inputs that previewReuse compares.
const maxPreviewed = 100_000

// inputSeq returns a sequence of the inputs, without errors.
func inputSeq(inputs []json.RawMessage) iter.Seq2[json.RawMessage, error] {
	return func(yield func(json.RawMessage, error) bool) {
		for _, input := range inputs {
			if !yield(input, nil) {
				return
			}
		}
	}
}

// tellWhatRuns asks the farm which inputs would run, and prints the reason for each of them.
func (a *actions) tellWhatRuns(ctx context.Context, opts *runOptions, in datafile.Inputs, inputs []json.RawMessage) error {
	if err := opts.addFiles(in); err != nil {
		return err
	}
	a.farm.OnlyReads = true
	conn, err := a.farm.Connect(ctx, opts.addr)
	if err != nil {
		return err
	}
	defer conn.Close()
	run := conn.Map(opts.Map, inputSeq(inputs))
	// There is one sentence for each input that would run.
	sentences, err := run.Preview(opts.withClientFiles(ctx, nil))
	if err != nil {
		return err
	}
	reused := len(inputs) - len(sentences)
	sentences = append(sentences, fmt.Sprintf("would reuse %d %s, and compute %d", reused, present.Noun(reused, "input"), len(sentences)))
	for _, sentence := range append(sentences, run.Doubts()...) {
		a.io.Message("%s", present.Visible(sentence))
	}
	return nil
}
