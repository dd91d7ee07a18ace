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

// This file reads and checks the code of "farm map", which is a cell in one file or a program in a
// folder. The parameters of its function determine the type of the inputs.

// previewMap prints the first inputs of a map. If there is code, its function determines their
// type.
func (a *actions) previewMap(ctx context.Context, opts *mapOptions) error {
	switch {
	case opts.inputs.fromFarm || opts.file == "" || opts.Call == "": // the inputs have no type
	case work.IsFolder(opts.file):
		if _, err := a.readFolder(ctx, opts); err != nil {
			return err
		}
	default:
		if _, _, err := a.readCell(opts, ""); err != nil {
			return err
		}
	}
	switch {
	case a.isInPreviewPipe(ctx, &opts.jobOptions):
		asJSON := func(_ int64, input json.RawMessage) (string, error) { return string(input), nil }
		return a.previewInPipe(ctx, &opts.jobOptions, cmp.Or(opts.Call, opts.Handler), asJSON)
	case opts.inputs.fromFarm:
		return a.previewStage(ctx, &opts.jobOptions, func(first iter.Seq2[json.RawMessage, error]) error { return datafile.Print(a.io, first) })
	}
	return datafile.Print(a.io, opts.inputs.previewInputs(ctx))
}

// loadCode reads and checks the code of a map. A map of a handler has code only for its fold.
func (a *actions) loadCode(ctx context.Context, opts *mapOptions) (work.Source, error) {
	switch {
	case opts.file == "" && opts.Handler != "":
		return work.Source{Name: kinds.Of("", opts.Handler).Title(opts.Handler)}, nil
	case work.IsFolder(opts.file):
		return a.loadFolder(ctx, opts)
	}
	src, warnings, err := a.readCell(opts, opts.FoldCall)
	if err != nil {
		return src, err
	}
	opts.Source = src.Text
	if err := a.applyFindings(opts, warnings); err != nil {
		return src, err
	}
	opts.Files, err = work.ReadFiles(opts.sharedFiles)
	return src, err
}

// readCell reads and checks the cell of a map, sets the type of the inputs, and returns the cell
// with its warnings. foldCall is a further function that the cell must declare, or "".
func (a *actions) readCell(opts *mapOptions, foldCall string) (work.Source, []*api.Finding, error) {
	src, err := work.ReadSource(a.io, opts.file)
	if err != nil {
		return src, nil, err
	}
	src.Engine = opts.Engine
	report, err := src.CheckJobCell(opts.Call, foldCall)
	// The signature is nil if its types come from imported namespaces. The inputs then keep the
	// types that they have in their file.
	if report.Signature != nil {
		opts.signature = report.Signature
		opts.inputs.Type = records.Parameters(report.Signature)
	}
	return src, report.Warnings, work.ShowValueOrFailure(a.io, src, nil, err, "")
}

// readFolder reads the package of a program, and sets the type of the inputs.
func (a *actions) readFolder(ctx context.Context, opts *mapOptions) (sig *types.Signature, err error) {
	if opts.folder, err = work.LoadFolder(ctx, a.io, opts.file, opts.Call, opts.build); err != nil {
		return nil, err
	}
	if sig, err = opts.folder.Signature(ctx, a.io, opts.Call); err != nil {
		return nil, err
	}
	opts.inputs.Type = records.Parameters(sig)
	return sig, nil
}

// loadFolder reads and checks the package of a program. It returns the cell of the fold, which is
// empty without one.
func (a *actions) loadFolder(ctx context.Context, opts *mapOptions) (work.Source, error) {
	fold := work.Source{Name: opts.file}
	sig, err := a.readFolder(ctx, opts)
	if err != nil {
		return fold, err
	}
	if opts.FoldCall != "" {
		if err := opts.folder.CheckFoldable(opts.Call, sig); err != nil {
			return fold, usage.Errorf("%v", err)
		}
		if fold, err = opts.folder.Fold(ctx, a.io, opts.Engine, opts.FoldCall); err != nil {
			return fold, err
		}
		if err := a.applyFindings(opts, jobcode.OfFold(opts.Call, opts.FoldCall, opts.folder.CheckFoldFits(ctx, opts.Call, opts.FoldCall))); err != nil {
			return fold, err
		}
	}
	opts.Source = fold.Text
	opts.signature = sig
	findings := jobcode.OfResults(opts.Call, sig, opts.FoldCall != "")
	changesVariables, err := opts.folder.CheckVariables(ctx, opts.Call)
	if err != nil {
		return fold, work.ReportBuildError(a.io, err)
	}
	if changesVariables != nil {
		findings = append(findings, changesVariables)
	}
	if err := a.applyFindings(opts, findings); err != nil {
		return fold, err
	}
	opts.noValues = len(jsonfit.Values(sig)) == 0
	return fold, nil
}

// applyFindings prints the warnings about the code of a map, and refuses a new job whose results
// would be wrong. A finding about fields that are missing in the JSON of the results matters only
// with --out.
func (a *actions) applyFindings(opts *mapOptions, findings []*api.Finding) error {
	for _, finding := range findings {
		aboutJSON := finding.Code == warning.HiddenResult || finding.Code == warning.OmittedField
		switch {
		// RefusesNew marks a finding that forbids a new job, but lets an existing job continue.
		case finding.RefusesNew, aboutJSON && opts.out != "":
			if err := a.refuseIfNew(opts, finding); err != nil {
				return err
			}
		case aboutJSON:
			continue
		case finding.Code == warning.ConcreteError: // only says which result counts as the error
			a.io.Message("%s", finding.Message)
		default:
			a.io.Message("warning: %s", finding.Message)
		}
	}
	return nil
}

// refuseIfNew refuses a map because of a finding, unless the map continues an existing job. Only
// the farm knows that, so with --id it leaves the decision to opts.connectedCheck.
func (a *actions) refuseIfNew(opts *mapOptions, finding *api.Finding) error {
	refusal := usage.Errorf("map: %s", finding.Message)
	if opts.ID == "" {
		return refusal
	}
	opts.connectedCheck = func(ctx context.Context, conn *connect.Connection) error {
		_, err := conn.JobHandle(opts.ID).Get(ctx)
		if errors.Is(err, tasks.ErrNotFound) {
			return refusal
		}
		if err == nil {
			a.io.Message("job %s exists, so it continues, but a new job is refused: %s", opts.ID, finding.Message)
		}
		return err
	}
	return nil
}
