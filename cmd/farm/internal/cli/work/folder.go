package work

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cli/cmdline"
	"farm/cmd/farm/internal/cli/connect"
	"farm/cmd/farm/internal/view/console"
	"farm/cmd/farm/internal/view/usage"
	"farm/internal/program/gobuild"
	"farm/internal/work/kinds"
	"farm/tasks"
)

// ProgramAdvice tells the user of a cell how to get a program.
const ProgramAdvice = "name the folder of a Go package instead of a file, so that it runs as a program (docs/programs.md)"

// IsFolder reports whether an argument names a folder, and thus a program.
func IsFolder(path string) bool {
	st, err := os.Stat(path)
	return path != "-" && err == nil && st.IsDir()
}

// BuildFlags returns the flags that fill o.
func BuildFlags(o *tasks.BuildOptions) []cli.Flag {
	return []cli.Flag{
		cmdline.ListFlag("tags", "pass the build tags `TAG,...` to the Go compiler", func(all []string) error {
			o.Tags = all
			return nil
		}),
		cmdline.ListFlag("arch", "build a program for the architectures `ARCH,...`: "+strings.Join(kinds.Architectures, ", ")+" (default: those of the workers)", func(all []string) error {
			o.Archs = all
			if slices.ContainsFunc(all, func(a string) bool { return !slices.Contains(kinds.Architectures, a) }) {
				return errors.New("is not one of " + strings.Join(kinds.Architectures, ", "))
			}
			return nil
		}),
	}
}

// Folder is the Go package of a program.
type Folder struct {
	*gobuild.Package
	options tasks.BuildOptions
}

// LoadFolder reads the package in a folder, and checks that a task can call a function of it. The
// empty call stands for main.
func LoadFolder(ctx context.Context, streams *console.Streams, dir, call string, o tasks.BuildOptions) (*Folder, error) {
	return readFolder(ctx, streams, dir, o, func(p *gobuild.Package) error { return p.CheckCall(ctx, call) })
}

// readFolder reads the package in a folder. An error of check is a mistake in the command line.
func readFolder(ctx context.Context, streams *console.Streams, dir string, o tasks.BuildOptions, check func(*gobuild.Package) error) (*Folder, error) {
	defer showActivity(streams, "reading "+dir)()
	p, err := gobuild.Load(ctx, dir, gobuild.Options{Tags: o.Tags})
	if err != nil {
		return nil, ReportBuildError(streams, err)
	}
	if err := check(p); err != nil {
		return nil, usage.Errorf("%v", err)
	}
	return &Folder{Package: p, options: o}, nil
}

// Build compiles the program for the workers of a farm.
func (f *Folder) Build(ctx context.Context, streams *console.Streams, conn *connect.Connection) (*tasks.Program, error) {
	defer showActivity(streams, "building "+f.Dir)()
	p, err := conn.Build(gobuild.WithLoaded(ctx, f.Package), f.Dir, f.options)
	return p, ReportBuildError(streams, err)
}

// slowStep is the time after which reading or building a program gets a message, if there is no
// progress line.
const slowStep = 10 * time.Second

// showActivity shows the name and the duration of an activity, until the caller ends it. If the
// output cannot replace a line, it prints one message after slowStep instead.
func showActivity(streams *console.Streams, activity string) (end func()) {
	if !streams.CanReplaceLine() {
		told := make(chan struct{})
		timer := time.AfterFunc(slowStep, func() {
			streams.Message("still %s; the first build of a program can take a minute", activity)
			close(told)
		})
		return func() {
			if !timer.Stop() { // the message must not appear after the end
				<-told
			}
		}
	}
	begun := time.Now()
	return streams.Progress(func() string { return fmt.Sprintf("%s  %v", activity, time.Since(begun).Round(time.Second)) }).End
}

// ReportBuildError prints the errors of the go command as they are, so that editors can open their
// positions. It returns other errors, and nil, unchanged.
func ReportBuildError(streams *console.Streams, err error) error {
	compile, ok := errors.AsType[*gobuild.CompileError](err)
	if !ok {
		return err
	}
	if compile.Output != "" {
		streams.Lines(compile.Output)
	}
	if compile.Advice != "" {
		streams.Message("%s", compile.Advice)
	}
	return fmt.Errorf("%w (%w)", cmdline.ErrSilent, err)
}
