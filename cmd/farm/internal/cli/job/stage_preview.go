package job

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"slices"

	"farm/cmd/farm/internal/view/datafile"
	"farm/cmd/farm/internal/view/usage"
	"farm/internal/base/text/present"
	"farm/internal/command/groups"
	"farm/tasks"
)

// With --preview, a stage of a shell pipe has no job whose ID it could print. It passes its preview
// and all its inputs to the next stage instead, and the last stage shows all previews.

// maxPreviewBytes is the size that a pipedPreview can have as JSON.
const maxPreviewBytes = 1 << 30

// pipedPreview is what a stage with --preview prints for the next one.
type pipedPreview struct {
	Stages []stagePreview    `json:"stages"`
	Inputs []json.RawMessage `json:"inputs"` // of the last of these stages
}

// stagePreview describes one stage.
type stagePreview struct {
	Name   string   `json:"name"`
	Inputs int      `json:"inputs"`
	Lines  []string `json:"lines"` // for the first inputs
}

// takePreview stores the output of the command before this one if it is a preview, and reports that.
func (o *jobOptions) takePreview(data []byte) bool {
	if !bytes.HasPrefix(data, []byte(`{"stages":`)) {
		return false
	}
	o.earlierPreview = &pipedPreview{}
	return json.Unmarshal(data, o.earlierPreview) == nil
}

// isInPreviewPipe reports whether the command is a stage of a pipe that previews a whole pipeline.
func (a *actions) isInPreviewPipe(ctx context.Context, opts *jobOptions) bool {
	opts.isFollowed = opts.detach && a.farm.IsReadBy(ctx, "--preview")
	return opts.isFollowed || opts.earlierPreview != nil
}

// previewInPipe adds a stage to the preview of its pipe. lineOf describes the input at a position.
func (a *actions) previewInPipe(ctx context.Context, opts *jobOptions, name string, lineOf func(int64, json.RawMessage) (string, error)) error {
	var preview pipedPreview
	if opts.earlierPreview != nil {
		preview.Stages = opts.earlierPreview.Stages
	}
	err := a.withStageInputs(ctx, opts, func(inputs iter.Seq2[json.RawMessage, error]) error {
		for input, err := range inputs {
			if err != nil {
				return err
			}
			preview.Inputs = append(preview.Inputs, slices.Clone(input))
		}
		return nil
	})
	if err != nil {
		return err
	}
	stage := stagePreview{Name: name, Inputs: len(preview.Inputs)}
	for input, err := range datafile.Head(tasks.Values(preview.Inputs)) {
		if err != nil {
			return err
		}
		line, err := lineOf(int64(len(stage.Lines)), input)
		if err != nil {
			return err
		}
		stage.Lines = append(stage.Lines, line)
	}
	preview.Stages = append(preview.Stages, stage)
	if opts.isFollowed {
		encoder := json.NewEncoder(a.io.Out)
		encoder.SetEscapeHTML(false)
		return encoder.Encode(preview)
	}
	for i, stage := range preview.Stages {
		fmt.Fprintf(a.io.Out, "# stage %d: %s, %d %s\n", i+1, present.Visible(stage.Name), stage.Inputs, present.Noun(stage.Inputs, "input"))
		for _, line := range stage.Lines {
			fmt.Fprintln(a.io.Out, present.Visible(line))
		}
	}
	return nil
}

// withStageInputs passes all inputs of a job to use. It creates no farm.
func (a *actions) withStageInputs(ctx context.Context, opts *jobOptions, use func(iter.Seq2[json.RawMessage, error]) error) error {
	own, err := opts.openOwnInputs(ctx)
	followsPreview := opts.earlierPreview != nil && slices.Contains(opts.From, pipedID)
	switch {
	case err != nil:
		return err
	case !opts.inputs.fromFarm:
		return use(own.Lines)
	case len(opts.From) == 0: // one call gets all results
		return use(tasks.Values([]any{nil}))
	case followsPreview:
		earlier := groups.Job{ID: "of the stage before", Inputs: tasks.Values(opts.earlierPreview.Inputs)}
		stage, err := groups.New([]groups.Job{earlier}, opts.GroupBy, own.Lines)
		if err != nil {
			return usage.Errorf("%s: %v", opts.verb, err)
		}
		return use(stage.Inputs)
	}
	a.farm.OnlyReads = true
	conn, err := a.farm.Connect(ctx, opts.addr)
	if err != nil {
		return err
	}
	defer conn.Close()
	return use(conn.Map(tasks.Map{From: opts.From, GroupBy: opts.GroupBy}, own.Lines).Inputs(ctx))
}

// previewStage passes the first inputs of a single stage to show, and tells their number.
func (a *actions) previewStage(ctx context.Context, opts *jobOptions, show func(iter.Seq2[json.RawMessage, error]) error) error {
	return a.withStageInputs(ctx, opts, func(inputs iter.Seq2[json.RawMessage, error]) error {
		count := 0
		for _, err := range inputs {
			if err != nil {
				return err
			}
			count++
		}
		if len(opts.From) > 0 {
			a.io.Message("the job has %d %s, from job %s", count, present.Noun(count, "input"), opts.From[0])
		}
		return show(datafile.Head(inputs))
	})
}
