package job

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"

	"farm/cmd/farm/internal/cli/connect"
	"farm/cmd/farm/internal/cli/work"
	"farm/cmd/farm/internal/view"
	"farm/cmd/farm/internal/view/usage"
	"farm/internal/base/text/present"
	"farm/internal/command/argv"
	"farm/internal/tables/records"
	"farm/internal/work/warning"
	"farm/tasks"
)

// This file connects the inputs of "farm run" with its command line: it chooses their format, and
// previews and checks the line that each input produces.

// chooseInputs decides whether the command has inputs, and how to read them. Only the command line
// decides, and never the state of standard input, so a script does the same on a terminal, in cron
// and over ssh.
func (a *actions) chooseInputs(opts *runOptions) error {
	in := &opts.inputs
	command := commandWithAttachments{template: opts.template, attached: in.attached}
	in.Command = command
	in.sweep.inPlace = opts.Here
	detectsFormat := in.Format == records.Auto && !in.DescribesTable() && in.Sheet == ""
	hasKnownExtension := func(path string) bool { return records.FormatOf(path) != records.Auto }
	switch {
	case in.fromFarm:
		return nil
	case !in.namedByFlag && detectsFormat && !command.needsInput():
		in.runsOnce = true
		if !in.stdinHasID {
			if err := a.refuseIgnoredInput(opts); err != nil {
				return err
			}
		}
	case in.sweep.given(): // --files and --grid have no format to choose
	case command.needsColumns(): // each input is a row
		in.Type = &records.Type{Kind: records.Map, Name: "a row", Elem: &records.Type{}}
	case detectsFormat && !slices.ContainsFunc(in.Paths, hasKnownExtension):
		// Each line is an input. State the encoding, so that a NUL byte does not pass for UTF-16.
		in.Format = records.Text
		in.Encoding = cmp.Or(in.Encoding, "utf-8")
	}
	in.Arguments = command.columns // selects the columns of a table that the job keeps
	if opts.tag {                  // --tag shows the whole row, so keep all columns
		in.Arguments = slices.Clone[[]string]
	}
	// Try a sample line, so that a wrong command fails before it waits for input.
	if in.Format == records.Text {
		sample := json.RawMessage(`"1"`)
		if _, err := opts.template.Expand(sample, 1); err != nil {
			return templateError(err)
		}
		// With --id, the job may exist and must then keep its line; see checkSpellingAtFarm.
		if err := opts.checkSpelling(sample); err != nil && opts.ID == "" {
			return templateError(err)
		}
	}
	return nil
}

// previewRun prints the command lines of the first inputs.
func (a *actions) previewRun(ctx context.Context, opts *runOptions) error {
	switch {
	case a.isInPreviewPipe(ctx, &opts.jobOptions):
		return a.previewInPipe(ctx, &opts.jobOptions, view.ProgramIn(strings.Join(opts.Command, " ")), opts.previewLine)
	case opts.Reuse && len(opts.earlierJobs()) > 0:
		a.io.Message("which inputs would run depends on the results of the earlier jobs")
	case opts.Reuse && opts.Here:
		return a.previewReuse(ctx, opts)
	case opts.Reuse:
		a.io.Message("only a preview with --here can tell which inputs would run")
	}
	if opts.inputs.fromFarm {
		return a.previewStage(ctx, &opts.jobOptions, func(first iter.Seq2[json.RawMessage, error]) error { return a.printLines(opts, first) })
	}
	return a.printLines(opts, opts.inputs.previewInputs(ctx))
}

// printLines prints the command lines of some inputs, beginning with the first input of the job.
func (a *actions) printLines(opts *runOptions, inputs iter.Seq2[json.RawMessage, error]) error {
	position := int64(0)
	for input, err := range inputs {
		if err != nil {
			return err
		}
		line, err := opts.previewLine(position, input)
		if err != nil {
			return err
		}
		position++
		if a.io.OutTerm {
			line = present.Visible(line)
		}
		fmt.Fprintln(a.io.Out, line)
	}
	return nil
}

// previewLine returns the command line of the input at a position.
func (o *runOptions) previewLine(position int64, input json.RawMessage) (string, error) {
	line, err := o.template.Preview(input, position+1)
	if err := cmp.Or(err, o.checkSpelling(input)); err != nil {
		return "", templateError(fmt.Errorf("%s: %w", warning.InputName(uint64(position)), err))
	}
	return line, nil
}

// checkLine returns an error if the placeholders cannot be filled for an input, or if checkSpelling
// refuses the line. With --id, it keeps the second kind of error in opts.spellingErr, because that
// error counts only for a new job. At the first input of a shell line, checkLine also warns of
// missing programs.
func (a *actions) checkLine(opts *runOptions, position int64, input json.RawMessage) error {
	if position == 0 && opts.Shell && !opts.getsProducts {
		if shared, err := work.SharedFiles(opts.sharedFiles); err == nil {
			work.WarnOfMissingPrograms(a.io, opts.Command, shared, opts.Grants)
		}
	}
	atInput := func(err error) error {
		return templateError(fmt.Errorf("%s: %w", warning.InputName(uint64(position)), err))
	}
	if _, err := opts.template.Expand(input, position+1); err != nil {
		if position > 0 && !opts.inputs.sweep.given() && !opts.inputs.fromFarm {
			err = fmt.Errorf("%w; --rows unfit=skip leaves out such records", err)
		}
		return atInput(err)
	}
	if err := opts.checkSpelling(input); err != nil {
		if opts.ID == "" {
			return atInput(err)
		}
		if opts.spellingErr == nil {
			opts.spellingErr = atInput(err)
		}
	}
	return nil
}

// checkSpellingAtFarm extends o.connectedCheck, so that it returns o.spellingErr for a new job. A
// job that already has tasks must keep its command line, because a corrected line would conflict
// with its ID.
func (o *runOptions) checkSpellingAtFarm() {
	nextCheck := o.connectedCheck
	o.connectedCheck = func(ctx context.Context, conn *connect.Connection) error {
		if o.spellingErr != nil {
			if job, err := conn.JobHandle(o.ID).Get(ctx); err != nil || job.Total == 0 {
				return o.spellingErr
			}
		}
		if nextCheck == nil {
			return nil
		}
		return nextCheck(ctx, conn)
	}
}

// templateError gives an error of a command line the right exit code.
func templateError(err error) error {
	if errors.Is(err, argv.ErrLimit) {
		return fmt.Errorf("%w: %w", tasks.ErrLimit, err)
	}
	return usage.Errorf("run: %v", err)
}
