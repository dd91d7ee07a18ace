package job

import (
	"context"
	"go/types"
	"strings"

	"farm/cmd/farm/internal/cmdline"
	"farm/cmd/farm/internal/console"
	"farm/cmd/farm/internal/data/datafile"
	"farm/cmd/farm/internal/data/records"
	"farm/cmd/farm/internal/work"
	"farm/internal/work/jsonfit"
	"farm/internal/work/kinds"
	"farm/namespace"
)

// previewMap prints the first inputs of a map. If there is code, its function determines their type.
func (a *actions) previewMap(ctx context.Context, o *mapOptions) error {
	switch {
	case o.file == "" || o.Call == "":
	case work.IsFolder(o.file):
		if _, err := a.readFolder(ctx, o); err != nil {
			return err
		}
	default:
		if _, err := a.readCell(o, ""); err != nil {
			return err
		}
	}
	return datafile.Print(a.io, o.inputs.first(ctx))
}

// loadCode reads and checks the code of a map. A map of a handler has code only for its fold.
func (a *actions) loadCode(ctx context.Context, o *mapOptions) (work.Source, error) {
	switch {
	case o.file == "" && o.Handler != "":
		return work.Source{Name: kinds.Of("", o.Handler).Title(o.Handler)}, nil
	case work.IsFolder(o.file):
		return a.loadFolder(ctx, o)
	}
	src, err := a.readCell(o, o.FoldCall)
	if err != nil {
		return src, err
	}
	o.Source = src.Text
	if o.Call != "" {
		// Without a signature the types need imported namespaces, and resultFile reports empty results.
		if sig, err := namespace.FunctionSignature(src.Engine, src.Text, o.Call); err == nil {
			o.signature = sig
			if err := a.checkFoldOfCell(src, sig, o); err != nil {
				return src, err
			}
			a.reportResultType(sig, o)
		}
		a.warnOfVariables(o)
	}
	o.Files, err = work.ReadFiles(o.shared)
	return src, err
}

// readCell reads the cell of a map, and sets the type of the inputs. fold is a further function that it
// must declare, or "".
func (a *actions) readCell(o *mapOptions, fold string) (work.Source, error) {
	src, err := work.ReadSource(a.io, o.file)
	if err != nil {
		return src, err
	}
	src.Engine = o.Engine
	o.inputs.Type, err = src.CheckProgram(o.Call, fold)
	return src, work.TaskEnd(a.io, src, nil, err, "")
}

// readFolder reads the package of a program, and sets the type of the inputs.
func (a *actions) readFolder(ctx context.Context, o *mapOptions) (sig *types.Signature, err error) {
	if o.folder, err = work.LoadFolder(ctx, a.io, o.file, o.Call, o.build); err != nil {
		return nil, err
	}
	if sig, err = o.folder.Signature(ctx, a.io, o.Call); err != nil {
		return nil, err
	}
	o.inputs.Type = records.Parameters(sig)
	return sig, nil
}

// loadFolder reads and checks the package of a program. It returns the cell of the fold, which is empty
// without one.
func (a *actions) loadFolder(ctx context.Context, o *mapOptions) (work.Source, error) {
	fold := work.Source{Name: o.file}
	sig, err := a.readFolder(ctx, o)
	if err == nil && o.FoldCall != "" {
		if err := o.folder.CheckFoldable(o.Call, sig); err != nil {
			return fold, cmdline.UsageErrorf("%v", err)
		}
		fold, err = o.folder.Fold(ctx, a.io, o.Engine, o.FoldCall)
		if err == nil {
			err = a.reportFit(o.folder.CheckFoldFits(ctx, o.Call, o.FoldCall))
		}
	}
	if err != nil {
		return fold, err
	}
	o.Source = fold.Text
	o.folder.WarnOfVariables(ctx, a.io, o.Call)
	o.signature = sig
	a.reportResultType(sig, o)
	o.noValues = len(jsonfit.Values(sig)) == 0
	if o.detach {
		o.folder.WarnOfLostFiles(ctx, a.io, o.Call, o.KeepFiles, o.Grants)
	}
	return fold, nil
}

// warnOfVariables names the package variables that the function of a map changes.
func (a *actions) warnOfVariables(o *mapOptions) {
	if names := namespace.ChangedVariables(o.Source, o.Call); len(names) > 0 {
		a.io.Message("warning: %s changes the package %s %s, but each task starts with fresh variables, so the results can depend on how farm groups "+
			"the inputs; use local variables, and seed a generator from the input (see docs/jobs.md)", o.Call, console.Plural(len(names), "variable"), strings.Join(names, ", "))
	}
}
