package job

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"os"
	"slices"

	"farm/cmd/farm/internal/cli/connect"
	"farm/cmd/farm/internal/cli/work"
	"farm/cmd/farm/internal/view/console"
	"farm/cmd/farm/internal/view/usage"
	"farm/internal/base/text/present"
	"farm/internal/command/argv"
	"farm/internal/tables/records"
	"farm/internal/work/warning"
	"farm/tasks"
)

// chooseInputs decides whether the command has inputs, and how to read them. Only the command line
// decides, and never the state of standard input, so a script does the same on a terminal, in cron
// and over ssh.
func (a *actions) chooseInputs(o *runOptions) error {
	in := &o.inputs
	command := commandWith{o.template, in.attached}
	in.Command, in.sweep.inPlace = command, o.Here
	detect := in.Format == records.Auto && !in.DescribesTable() && in.Sheet == ""
	switch {
	case in.fromFarm:
		return nil
	case !in.named && detect && !command.needsInput():
		in.once = true
		if mayHaveData(a.io) && !in.stdinHasID && !o.getsProducts {
			a.io.Message("the command has no placeholder, so it runs once; add {} or --in - to run it for each line of standard input")
		}
	case in.sweep.given(): // --files and --grid have no format
	// The placeholders name columns, so each input is a row.
	case command.needsColumns():
		in.Type = &records.Type{Kind: records.Map, Name: "a row", Elem: &records.Type{}}
	case detect && !slices.ContainsFunc(in.Paths, func(path string) bool { return records.FormatOf(path) != records.Auto }):
		in.Format, in.Encoding = records.Text, cmp.Or(in.Encoding, "utf-8") // a NUL byte must not pass for UTF-16
	}
	in.Arguments = command.columns
	if o.tag { // --tag shows the whole row, so keep all columns
		in.Arguments = slices.Clone[[]string]
	}
	// Try a sample line, so that a wrong command fails before it waits for input.
	if in.Format == records.Text {
		if _, err := o.template.Expand(json.RawMessage(`"1"`), 1); err != nil {
			return templateError(err)
		}
		if err := o.checkSpelling(json.RawMessage(`"1"`)); err != nil && o.ID == "" {
			return templateError(err)
		}
	}
	return nil
}

// mayHaveData reports whether standard input is a pipe, or a file that is not empty.
func mayHaveData(streams *console.Streams) bool {
	f, ok := streams.In.(*os.File)
	if !ok {
		return false
	}
	st, err := f.Stat()
	return err == nil && (st.Mode()&os.ModeNamedPipe != 0 || (st.Mode().IsRegular() && st.Size() > 0))
}

// previewRun prints the command lines of the first inputs.
func (a *actions) previewRun(ctx context.Context, o *runOptions) error {
	switch {
	case o.Reuse && len(o.earlierJobs()) > 0:
		a.io.Message("which inputs would run depends on the results of the earlier jobs")
	case o.Reuse && o.Here:
		return a.previewReuse(ctx, o)
	case o.Reuse:
		a.io.Message("only a preview with --here can tell which inputs would run")
	}
	if o.inputs.fromFarm {
		return a.previewStage(ctx, &o.jobOptions, func(first iter.Seq2[json.RawMessage, error]) error { return a.printLines(o, first) })
	}
	return a.printLines(o, o.inputs.first(ctx))
}

// printLines prints the command lines of some inputs, beginning with the first input of the job.
func (a *actions) printLines(o *runOptions, inputs iter.Seq2[json.RawMessage, error]) error {
	number := int64(0)
	for input, err := range inputs {
		if err != nil {
			return err
		}
		line, err := o.template.Preview(input, number+1)
		if err := cmp.Or(err, o.checkSpelling(input)); err != nil {
			return templateError(fmt.Errorf("%s: %w", warning.InputName(uint64(number)), err))
		}
		number++
		if a.io.OutTerm {
			line = present.Visible(line)
		}
		fmt.Fprintln(a.io.Out, line)
	}
	return nil
}

// checkLine returns an error if the placeholders cannot be filled for an input, or if checkSpelling
// refuses the line. With --id, it keeps the second kind of error in o.misspelt, because that error
// counts only for a new job.
func (a *actions) checkLine(o *runOptions, position int64, input json.RawMessage) error {
	if position == 0 && o.Shell && !o.getsProducts {
		if shared, err := work.SharedFiles(o.shared); err == nil {
			work.WarnOfMissingPrograms(a.io, o.Command, shared, o.Grants)
		}
	}
	atInput := func(err error) error {
		return templateError(fmt.Errorf("%s: %w", warning.InputName(uint64(position)), err))
	}
	if _, err := o.template.Expand(input, position+1); err != nil {
		if position > 0 && !o.inputs.sweep.given() && !o.inputs.fromFarm {
			err = fmt.Errorf("%w; --rows unfit=skip leaves out such records", err)
		}
		return atInput(err)
	}
	switch err := o.checkSpelling(input); {
	case err == nil:
	case o.ID == "":
		return atInput(err)
	case o.misspelt == nil:
		o.misspelt = atInput(err)
	}
	return nil
}

// checkSpellingAtFarm extends o.check, so that it returns o.misspelt for a new job. A job that
// already has tasks must keep its command line, because a corrected line would conflict with its
// ID.
func (o *runOptions) checkSpellingAtFarm() {
	others := o.check
	o.check = func(ctx context.Context, conn *connect.Connection) error {
		if o.misspelt != nil {
			if job, err := conn.JobHandle(o.ID).Get(ctx); err != nil || job.Total == 0 {
				return o.misspelt
			}
		}
		if others == nil {
			return nil
		}
		return others(ctx, conn)
	}
}

// templateError gives an error of a command line the right exit code.
func templateError(err error) error {
	if errors.Is(err, argv.ErrLimit) {
		return fmt.Errorf("%w: %w", tasks.ErrLimit, err)
	}
	return usage.Errorf("run: %v", err)
}
