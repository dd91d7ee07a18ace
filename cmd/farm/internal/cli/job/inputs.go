package job

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"os"
	"path/filepath"
	"slices"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cli/cmdline"
	"farm/cmd/farm/internal/view/datafile"
	"farm/cmd/farm/internal/view/usage"
	"farm/internal/base/text/present"
	"farm/internal/tables/records"
	"farm/tasks"
)

// maxLine is the largest size of an input line in bytes. The limit of a task is 1 MiB, and
// the rest is for the other fields of the task.
const maxLine = 1<<20 - 64<<10

// inputs are the inputs of a job: the records of data files, or a sweep, which is all combinations
// of the files of --files and the values of --grid. A command calls readFlags, may then set Type
// and MaxRecord, and calls open.
type inputs struct {
	datafile.Reader
	sweep       sweep
	attached    attachments
	namedByFlag bool // a flag names the inputs, so they do not come from standard input by default
	runsOnce    bool // the job has only one input, the JSON value null

	fromFarm   bool // the job is a stage, whose inputs come from earlier jobs
	stdinHasID bool // standard input has the ID of an earlier job
}

// flags returns the flags that name the inputs.
func (in *inputs) flags() []cli.Flag {
	return append([]cli.Flag{
		&cli.StringSliceFlag{Name: "in", Usage: "read inputs from `FILE`, or from all files that match a pattern such as 'data/*.csv'; may be repeated (default: standard input)", KeepSpace: true},
		in.attached.flag(),
	}, in.sweep.flags()...)
}

// readFlags reads the flags that describe the inputs.
func (in *inputs) readFlags(verb string, c *cli.Context) error {
	in.MaxRecord, in.Paths = maxLine, c.StringSlice("in")
	// If the job allows failures, a record that does not fit the type becomes a failed input.
	in.FailsUnfit = c.Int("max-failures") != 0
	in.namedByFlag = len(in.Paths) > 0 || in.sweep.given()
	if !in.namedByFlag {
		in.Paths = []string{records.Stdin}
	}
	if in.sweep.given() {
		if err := refuseDataFlags(verb, c, in.sweep.flagName()); err != nil {
			return err
		}
	}
	return in.Configure(verb, cmdline.DataSettings(c))
}

// refuseDataFlags returns an error if a flag describes data files, although the inputs have another
// source.
func refuseDataFlags(verb string, c *cli.Context, source string) error {
	for _, flag := range []string{"in", "format", "sheet", "encoding", "separator", "decimal", "dates", "header", "rows", "no-quotes", "keep-spaces"} {
		if c.IsSet(flag) {
			return usage.Errorf("%s: --%s is for data files, but the inputs come from %s; --file gives a file to all inputs", verb, flag, source)
		}
	}
	return nil
}

// fromStdin reports whether inputs come from standard input.
func (in *inputs) fromStdin() bool {
	return !in.runsOnce && !in.fromFarm && slices.Contains(in.Paths, records.Stdin)
}

// open prepares the reading of the inputs. If they can be read twice, it first checks and counts
// them.
func (in *inputs) open(ctx context.Context) (datafile.Inputs, error) {
	switch {
	case in.runsOnce:
		return datafile.Inputs{Lines: tasks.Values([]any{nil}), Total: 1}, nil
	case in.sweep.given():
		return in.sweep.open(in.Streams, &in.ReaderOptions)
	}
	return in.OpenInputs(ctx)
}

// previewInputs yields the inputs that --preview shows.
func (in *inputs) previewInputs(ctx context.Context) iter.Seq2[json.RawMessage, error] {
	if !in.runsOnce && !in.sweep.given() {
		return in.First(ctx)
	}
	return func(yield func(json.RawMessage, error) bool) {
		all, err := in.open(ctx)
		if err != nil {
			yield(nil, err)
			return
		}
		if !in.runsOnce {
			in.Streams.Message("the job has %d %s", all.Total, present.Noun(int(all.Total), "input"))
		}
		datafile.Head(all.Lines)(yield)
	}
}

// checkAll checks inputs that can be read twice. An error names the file and the line of its input.
func (in *inputs) checkAll(ctx context.Context, all iter.Seq2[json.RawMessage, error], check func(int64, json.RawMessage) error) error {
	position := int64(0)
	for input, err := range all {
		if err := cmp.Or(err, context.Cause(ctx)); err != nil {
			return err
		}
		if err := check(position, input); err != nil {
			if place := in.Locate(position); place != "" {
				return fmt.Errorf("%w (%s)", err, place)
			}
			return err
		}
		position++
	}
	return nil
}

// checkFirst waits for the first input and checks it. It returns a sequence of all inputs,
// including the first, which can be ranged over only once. Without any input, it returns ifEmpty.
func checkFirst(all iter.Seq2[json.RawMessage, error], check func(int64, json.RawMessage) error, ifEmpty error) (iter.Seq2[json.RawMessage, error], error) {
	next, stop := iter.Pull2(all)
	input, err, ok := next()
	switch {
	case !ok:
		err = ifEmpty
	case err == nil:
		err = check(0, input)
	}
	if err != nil {
		stop()
		return nil, err
	}
	return func(yield func(json.RawMessage, error) bool) {
		defer stop()
		for ok && yield(input, err) {
			input, err, ok = next()
		}
	}, nil
}

// refuseExpandedPattern returns a check for a pattern without quotes. The shell turns "--files
// *.csv" into "--files a.csv b.csv", and b.csv would become the first argument of the verb.
// argsLookRight reports whether the arguments begin as the verb expects.
func refuseExpandedPattern(argsLookRight func(args []string) bool) cli.BeforeFunc {
	return func(c *cli.Context) error {
		args := c.Args().Slice()
		words := c.Lineage()[1].Args().Slice()   // all words after "farm"
		lastFlagAt := len(words) - len(args) - 2 // the flag and its value precede the arguments
		if len(args) == 0 || lastFlagAt < 0 {
			return nil
		}
		lastFlag := words[lastFlagAt]
		if lastFlag != "--files" && lastFlag != "--in" {
			return nil
		}
		if _, err := os.Lstat(args[0]); err == nil && !argsLookRight(args) {
			return usage.Errorf("%s: %s takes one value, but %q follows it; put quotes around the pattern, as in %[2]s '*%[4]s'",
				c.Command.Name, lastFlag, args[0], filepath.Ext(args[0]))
		}
		return nil
	}
}
