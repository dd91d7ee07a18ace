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

	"farm/cmd/farm/internal/cmdline"
	"farm/cmd/farm/internal/front/console"
	"farm/cmd/farm/internal/work"
	"farm/internal/base/text"
	"farm/internal/command/argv"
	"farm/internal/tables/records"
	"farm/tasks"
)

// chooseInputs decides whether the command has inputs, and how to read them. Only the command line decides, and
// never the state of standard input, so a script does the same on a terminal, in cron and over ssh.
func (a *actions) chooseInputs(o *runOptions) error {
	in := &o.inputs
	command := commandWith{o.template, in.attached}
	in.Command, in.sweep.inPlace = command, o.Here
	detect := in.Format == records.Auto && !in.DescribesTable() && in.Sheet == ""
	switch {
	case !in.named && detect && !command.needsInput():
		in.once = true
		if mayHaveData(a.io) {
			a.io.Message("the command has no placeholder, so it runs once; add {} or --in - to run it for each line of standard input")
		}
	case in.sweep.given():
	case command.needsColumns():
		in.Type = &records.Type{Kind: records.Map, Name: "a row", Elem: &records.Type{}}
	case detect && !slices.ContainsFunc(in.Paths, func(path string) bool { return records.FormatOf(path) != records.Auto }):
		in.Format, in.Encoding = records.Text, cmp.Or(in.Encoding, "utf-8") // a NUL byte must not pass for UTF-16
	}
	in.Arguments = command.columns
	if o.tag { // it shows the whole row
		in.Arguments = slices.Clone[[]string]
	}
	noColumns := in.Format == records.Text || (in.sweep.given() && len(in.sweep.axes) == 0)
	if names := o.template.Names(); len(names) > 0 && noColumns && !o.template.NeedsColumns() {
		a.io.Message("%s stays as it is, because the inputs have no columns; write {%s} to say that you mean this", names[0], names[0])
	}
	if in.Format == records.Text { // a command that fits no line must not wait for one
		if _, err := o.template.Expand(json.RawMessage(`"1"`), 1); err != nil {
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
	if o.Reuse && o.Here {
		return a.previewReuse(ctx, o)
	}
	if o.Reuse {
		a.io.Message("only a preview with --here can tell which inputs would run")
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
		if err != nil {
			return templateError(fmt.Errorf("%s: %w", text.Input(uint64(number)), err))
		}
		number++
		if a.io.OutTerm {
			line = console.Visible(line)
		}
		fmt.Fprintln(a.io.Out, line)
	}
	return nil
}

// checkLine returns an error if an input has no command line. For the first input it also prints warnings.
func (a *actions) checkLine(o *runOptions, position int64, input json.RawMessage) error {
	if position == 0 {
		a.warnOfLine(o, input)
	}
	if _, err := o.template.Expand(input, position+1); err != nil {
		return templateError(fmt.Errorf("%s: %w", text.Input(uint64(position)), err))
	}
	return nil
}

// warnOfLine tells the user of the parts of the command that will probably not work for the first input.
func (a *actions) warnOfLine(o *runOptions, input json.RawMessage) {
	if name := o.template.UnsetVariable(input); name != "" {
		a.io.Message("warning: ${%s} is a variable and stays as it is; write {%[1]s} for the column", name)
	}
	if braces, column := o.template.FieldInText(input); braces != "" {
		a.io.Message("warning: %s stays as it is, because a placeholder cannot select a part of a column; pass {%s} whole, or make a column of the field first", braces, column)
	}
	if text := o.template.PointsInText(); text != "" {
		a.io.Message("%s becomes a name without its extensions; write {%[1]s} if the command needs this text", text)
	}
	if shared, err := work.SharedFiles(o.shared); err == nil && o.Shell {
		work.WarnOfMissingPrograms(a.io, o.Command, shared, o.Grants)
	}
}

// templateError gives an error of a command line the right exit code.
func templateError(err error) error {
	if errors.Is(err, argv.ErrLimit) {
		return fmt.Errorf("%w: %w", tasks.ErrLimit, err)
	}
	return cmdline.UsageErrorf("run: %v", err)
}
