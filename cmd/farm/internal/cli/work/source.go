// Package work has the steps that commands share when they run a task: it reads and checks the
// source and the options, follows the output, and shows the outcome. It defines no command.
//
// A task runs a cell (Go source that farm interprets), a program (a compiled Go package), a
// command, or a handler. A run is one execution of a program or command. It has a private folder on
// the worker, with only the files that farm sends there.
package work

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/assist"
	"farm/cmd/farm/internal/cli/cmdline"
	"farm/cmd/farm/internal/cli/connect"
	"farm/cmd/farm/internal/view/console"
	"farm/cmd/farm/internal/view/usage"
	"farm/internal/api"
	"farm/internal/namespace"
	"farm/internal/namespace/jobcode"
	"farm/internal/program/gobuild"
	"farm/internal/tables/scan"
	"farm/internal/work/nsimport"
	"farm/internal/work/warning"
	"farm/tasks"
)

// Source is a cell or program, with the name that stands before positions in messages.
type Source struct {
	Name, Text string
	Engine     string // engine that the user has set, or ""

	fold *gobuild.Fold // set if Text is a part of a program's package
}

// ReadSource reads a file, or standard input if path is "-".
func ReadSource(streams *console.Streams, path string) (Source, error) {
	in, name := streams.In, "stdin"
	if path != "-" {
		f, err := os.Open(path)
		if err != nil {
			return Source{}, usage.MissingFile(err)
		}
		defer f.Close()
		in, name = f, path
	} else if streams.InTerm {
		streams.Message("reading Go from the terminal; Ctrl-D ends it")
	}
	b, err := io.ReadAll(io.LimitReader(scan.FromUTF16(in), assist.MaxSource+1))
	if err != nil {
		return Source{}, fmt.Errorf("read %s: %w", name, err)
	}
	if len(b) > assist.MaxSource {
		return Source{}, fmt.Errorf("%s: %w", name, &namespace.LimitError{What: "source", Limit: assist.MaxSource, Got: int64(len(b))})
	}
	return Source{Name: name, Text: string(b)}, nil
}

// These patterns match LINE:COLUMN at the beginning of a message, and of a frame of a stack.
var (
	leadingPosition = regexp.MustCompile(`(?m)^(\d+:\d+: )`)
	barePosition    = regexp.MustCompile(`^(?:cell )?(\d+:\d+)\b`)
)

// addName puts the name of the source before each position in msg.
func (s Source) addName(msg string) string {
	if s.fold != nil {
		msg, _ = s.fold.Locate(msg)
		return msg
	}
	// A $ in the name is doubled, so that the replacement does not take it for a group.
	return leadingPosition.ReplaceAllString(msg, strings.ReplaceAll(s.Name, "$", "$$")+":$1")
}

// nameFrame puts the name of the source before the position in a frame of a stack.
func (s Source) nameFrame(frame string) string {
	if s.fold != nil {
		return s.addName(frame)
	}
	return barePosition.ReplaceAllString(frame, strings.ReplaceAll(s.Name, "$", "$$")+":$1")
}

// check checks the source as the farm would, before anything is submitted. items is the content of
// the namespace. check returns the *tasks.TaskError that the task would have.
func (s Source) check(items map[string][]byte) error {
	return assist.Check(items, s.Engine, s.Text)
}

// EngineFlag returns the flag that selects the engine of a cell.
func EngineFlag(to *string) cli.Flag {
	return &cli.GenericFlag{Name: "engine", Usage: "run the code with `ENGINE`, vm or yaegi. A namespace keeps the engine of its first cell (default for new ones: vm). FARM_ENGINE changes that default", Value: EngineSetter(to)}
}

// EngineSetter returns the setter of a flag that selects an engine. It stores the name that the API
// uses for that engine.
func EngineSetter(to *string) cmdline.Setter {
	return func(text string) error {
		if text == "vm" {
			text = namespace.EngineVM
		}
		if text != "" && text != namespace.EngineVM && text != namespace.EngineYaegi {
			return errors.New("is unknown: the engines are vm and yaegi")
		}
		*to = text
		return nil
	}
}

// ImportsNamespaces reports whether the source imports a namespace.
func (s Source) ImportsNamespaces() bool { return len(nsimport.List(s.Text)) > 0 }

// CheckIn checks the source against the current content of a namespace, as assist.CheckIn does.
func (s Source) CheckIn(ctx context.Context, conn *connect.Connection, ns string) error {
	return assist.CheckIn(ctx, conn.Client, ns, s.Engine, s.Text)
}

// CheckJobCell checks the cell of a job before anything is submitted. It must declare the functions
// call and fold, unless their names are empty. The error is the refusal in the words of the
// command.
func (s Source) CheckJobCell(call, fold string) (jobcode.Report, error) {
	request := &api.CheckCode{Source: s.Text, Engine: s.Engine, Call: call, FoldCall: fold}
	if call != "" { // the calls are private tasks, whereas a fold can have an existing namespace
		request.Engine = assist.EngineIn(nil, s.Engine)
	}
	report := jobcode.Check(request)
	return report, s.Refusal(report.Refusal)
}

// Refusal returns the error of the command for a finding that refuses a job, and nil for nil.
func (s Source) Refusal(finding *api.Finding) error {
	switch {
	case finding == nil:
		return nil
	case warning.IsTaskError(finding.Code):
		return &tasks.TaskError{Kind: finding.Code, Message: finding.Message}
	case finding.Code == warning.NoFunction:
		return usage.Errorf("%s declares no function %s that can be called", s.Name, finding.Function)
	case finding.Code == warning.TakesContext:
		return usage.Errorf("%s takes a context.Context, which farm gives only to programs, and %s is a cell: "+
			"remove the parameter, or name the folder of the package instead of the file (see docs/programs.md)", finding.Function, s.Name)
	}
	return usage.Errorf("map: %s", finding.Message)
}
