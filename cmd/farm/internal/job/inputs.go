package job

import (
	"context"
	"encoding/json"
	"iter"
	"slices"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cmdline"
	"farm/cmd/farm/internal/console"
	"farm/cmd/farm/internal/datafile"
	"farm/internal/records"
	"farm/tasks"
)

// maxLine is the largest size of an input line in bytes. The limit of a task is 1 MiB, and
// the rest is for the other fields of the task.
const maxLine = 1<<20 - 64<<10

// inputs are the inputs of a job: the records of data files, or a sweep. The command may set Type and
// MaxRecord between read and open.
type inputs struct {
	datafile.Reader
	sweep sweep
	named bool // a flag names the inputs, so they do not come from standard input by default
	once  bool // instead of any others, the job has the one input null
}

// flags returns the flags that name the inputs.
func (in *inputs) flags() []cli.Flag {
	return append([]cli.Flag{
		&cli.StringSliceFlag{Name: "in", Usage: "read inputs from `FILE`, or from all files that match a pattern such as 'data/*.csv'; may be repeated (default: standard input)", KeepSpace: true},
	}, in.sweep.flags()...)
}

// read reads the flags that describe the inputs.
func (in *inputs) read(verb string, c *cli.Context) error {
	in.MaxRecord, in.Paths = maxLine, c.StringSlice("in")
	in.named = len(in.Paths) > 0 || in.sweep.given()
	if !in.named {
		in.Paths = []string{records.Stdin}
	}
	for _, flag := range []string{"in", "format", "sheet", "encoding", "separator", "decimal", "header", "no-quotes"} {
		if c.IsSet(flag) && in.sweep.given() {
			return cmdline.UsageErrorf("%s: --%s is for data files, but the inputs come from %s; --file gives a file to all inputs", verb, flag, in.sweep.flag())
		}
	}
	return in.Read(verb, c)
}

// fromStdin reports whether inputs come from standard input.
func (in *inputs) fromStdin() bool { return !in.once && slices.Contains(in.Paths, records.Stdin) }

// open prepares the reading of the inputs. If they can be read twice, it first checks and counts them.
func (in *inputs) open(ctx context.Context) (datafile.Inputs, error) {
	switch {
	case in.once:
		return datafile.Inputs{Lines: tasks.Values([]any{nil}), Total: 1}, nil
	case in.sweep.given():
		return in.sweep.open(in.Streams, in.Type, in.Missing)
	}
	return in.OpenInputs(ctx)
}

// first yields the inputs that --preview shows.
func (in *inputs) first(ctx context.Context) iter.Seq2[json.RawMessage, error] {
	if !in.once && !in.sweep.given() {
		return in.First(ctx)
	}
	return func(yield func(json.RawMessage, error) bool) {
		all, err := in.open(ctx)
		if err != nil {
			yield(nil, err)
			return
		}
		if !in.once {
			in.Streams.Message("the job has %d %s", all.Total, console.Plural(int(all.Total), "input"))
		}
		datafile.Head(all.Lines)(yield)
	}
}
