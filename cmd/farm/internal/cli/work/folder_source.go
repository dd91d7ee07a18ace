package work

import (
	"context"
	"errors"
	"fmt"
	"go/types"
	"strings"

	"farm/cmd/farm/internal/cli/cmdline"
	"farm/cmd/farm/internal/view/console"
	"farm/cmd/farm/internal/view/usage"
	"farm/internal/program/gobuild"
	"farm/tasks"
)

// programAdviceSuffix is the advice at the end of some refusals of a cell. Fold removes it, because
// the author of a fold in a package already has a program.
const programAdviceSuffix = "; a program can use it (docs/programs.md)"

// Signature returns the type of a function that tasks can call.
func (f *Folder) Signature(ctx context.Context, streams *console.Streams, call string) (*types.Signature, error) {
	sig, err := f.Package.Signature(ctx, call)
	return sig, reportSourceError(ctx, streams, err)
}

// reportSourceError handles an error that occurred while farm read the source. It prints the
// compiler's messages unchanged, and turns other errors into usage errors.
func reportSourceError(ctx context.Context, streams *console.Streams, err error) error {
	if _, isCompileError := errors.AsType[*gobuild.CompileError](err); isCompileError || err == nil || ctx.Err() != nil {
		return ReportBuildError(streams, err)
	}
	return usage.Errorf("%v", err)
}

// Fold extracts the function of a job's fold from the package, with the declarations that it needs,
// and returns them as a cell. A fold combines the results of a job in a namespace, so it runs as a
// cell even if the job has a program. If a cell cannot run that code, Fold prints the reason with
// the position in the package.
func (f *Folder) Fold(ctx context.Context, streams *console.Streams, engine, name string) (Source, error) {
	src := Source{Name: f.Dir, Engine: engine}
	fold, err := f.Package.Fold(ctx, name)
	if err != nil {
		return src, reportSourceError(ctx, streams, err)
	}
	src.Text, src.fold = fold.Text, fold
	refusal, refused := errors.AsType[*tasks.TaskError](src.check(nil)) // in an empty namespace
	if !refused {
		return src, nil
	}
	if err := f.Check(ctx); err != nil { // for invalid Go, the compiler has the better message
		return src, reportSourceError(ctx, streams, err)
	}
	message, reason := fold.Locate(refusal.Message)
	streams.Lines(strings.ReplaceAll(message, programAdviceSuffix, ""))
	streams.Message("the fold %s keeps its variables in a namespace, so it runs as a cell%s. Move such code into the function of the map, which runs as a program", name, reason)
	return src, fmt.Errorf("%w (%w)", cmdline.ErrSilent, refusal)
}
