package job

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"go/types"
	"iter"

	"farm/cmd/farm/internal/cli/connect"
	"farm/cmd/farm/internal/cli/work"
	"farm/cmd/farm/internal/view/datafile"
	"farm/cmd/farm/internal/view/usage"
	"farm/internal/api"
	"farm/internal/base/text/jsonfit"
	"farm/internal/namespace/jobcode"
	"farm/internal/tables/records"
	"farm/internal/work/kinds"
	"farm/internal/work/warning"
	"farm/tasks"
)

// previewMap prints the first inputs of a map. If there is code, its function determines their
// type.
func (a *actions) previewMap(ctx context.Context, o *mapOptions) error {
	switch {
	case o.inputs.fromFarm:
		return a.previewStage(ctx, &o.jobOptions, func(first iter.Seq2[json.RawMessage, error]) error { return datafile.Print(a.io, first) })
	case o.file == "" || o.Call == "": // without a function, the inputs have no type
	case work.IsFolder(o.file):
		if _, err := a.readFolder(ctx, o); err != nil {
			return err
		}
	default:
		if _, _, err := a.readCell(o, ""); err != nil {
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
	src, warnings, err := a.readCell(o, o.FoldCall)
	if err != nil {
		return src, err
	}
	o.Source = src.Text
	if err := a.applyFindings(o, warnings); err != nil {
		return src, err
	}
	o.Files, err = work.ReadFiles(o.shared)
	return src, err
}

// readCell reads and checks the cell of a map, and sets the type of the inputs. fold is a further
// function that it must declare, or "".
func (a *actions) readCell(o *mapOptions, fold string) (work.Source, []*api.Finding, error) {
	src, err := work.ReadSource(a.io, o.file)
	if err != nil {
		return src, nil, err
	}
	src.Engine = o.Engine
	report, err := src.CheckProgram(o.Call, fold)
	// The signature is nil if its types come from imported namespaces. The inputs then keep the
	// types that they have in their file.
	if report.Signature != nil {
		o.signature, o.inputs.Type = report.Signature, records.Parameters(report.Signature)
	}
	return src, report.Warnings, work.TaskEnd(a.io, src, nil, err, "")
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

// loadFolder reads and checks the package of a program. It returns the cell of the fold, which is
// empty without one.
func (a *actions) loadFolder(ctx context.Context, o *mapOptions) (work.Source, error) {
	fold := work.Source{Name: o.file}
	sig, err := a.readFolder(ctx, o)
	if err == nil && o.FoldCall != "" {
		if err := o.folder.CheckFoldable(o.Call, sig); err != nil {
			return fold, usage.Errorf("%v", err)
		}
		fold, err = o.folder.Fold(ctx, a.io, o.Engine, o.FoldCall)
		if err == nil {
			err = a.checkFoldOfFolder(ctx, o, fold)
		}
	}
	if err != nil {
		return fold, err
	}
	o.Source = fold.Text
	o.signature = sig
	findings := jobcode.OfResults(o.Call, sig, o.FoldCall != "")
	changes, err := o.folder.CheckVariables(ctx, o.Call)
	if err != nil {
		return fold, work.BuildFailed(a.io, err)
	}
	if changes != nil {
		findings = append(findings, changes)
	}
	if err := a.applyFindings(o, findings); err != nil {
		return fold, err
	}
	o.noValues = len(jsonfit.Values(sig)) == 0
	return fold, nil
}

// checkFoldOfFolder returns an error if the results of a program do not fit its fold.
func (a *actions) checkFoldOfFolder(ctx context.Context, o *mapOptions, fold work.Source) error {
	warning, err := o.folder.CheckFoldFits(ctx, o.Call, o.FoldCall)
	warnings, refusal := jobcode.OfFold(o.FoldCall, warning, err)
	return cmp.Or(a.applyFindings(o, warnings), fold.Refusal(refusal))
}

// applyFindings prints the warnings about the code of a map, and refuses a new job whose results
// would be wrong. A finding about fields that are missing in the JSON of the results matters only
// with --out.
func (a *actions) applyFindings(o *mapOptions, findings []*api.Finding) error {
	for _, f := range findings {
		aboutJSON := f.Code == warning.HiddenResult || f.Code == warning.OmittedField
		switch {
		// RefusesNew marks a finding that forbids a new job, but lets an existing job continue.
		case f.RefusesNew, aboutJSON && o.out != "":
			if err := a.refuseNew(o, f); err != nil {
				return err
			}
		case aboutJSON:
		case f.Code == warning.ConcreteError:
			a.io.Message("%s", f.Message)
		default:
			a.io.Message("warning: %s", f.Message)
		}
	}
	return nil
}

// refuseNew refuses a map because of a finding, unless the map continues an existing job. Only the
// farm knows that, so with --id it sets o.check to decide after the connection.
func (a *actions) refuseNew(o *mapOptions, f *api.Finding) error {
	refusal := usage.Errorf("map: %s", f.Message)
	if o.ID == "" {
		return refusal
	}
	o.check = func(ctx context.Context, conn *connect.Connection) error {
		_, err := conn.JobHandle(o.ID).Get(ctx)
		if errors.Is(err, tasks.ErrNotFound) {
			return refusal
		}
		if err == nil {
			a.io.Message("job %s exists, so it continues, but a new job is refused: %s", o.ID, f.Message)
		}
		return err
	}
	return nil
}
