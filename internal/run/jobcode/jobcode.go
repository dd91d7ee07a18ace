// Package jobcode checks the code of a job before anything runs: it must compile and declare its functions, and the results
// must fit the fold. The command calls it in its own process. For all other clients a node calls it in a process for cells,
// because package tasks links no compiler.
package jobcode

import (
	"errors"
	"go/types"
	"slices"
	"strings"

	"farm/api"
	"farm/engine/cell"
	"farm/internal/base/text/jsonfit"
	"farm/internal/tables/records"
	"farm/internal/work/finding"
	"farm/namespace"
)

// Report is the result of a check.
type Report struct {
	Signature *types.Signature // of the function for the inputs; nil if it is not known
	Warnings  []*api.Finding
	Refusal   *api.Finding // nil if the job can start

	partial bool // the refusal is a jsonfit.PartialError
}

// Findings returns the report as the answer of a node. A fold that gets only a part of each result is a warning there, because a
// program can share a type between several folds on purpose.
func (r Report) Findings() *api.Findings {
	answer := &api.Findings{Findings: slices.Clone(r.Warnings)}
	switch {
	case r.partial:
		answer.Findings = append(answer.Findings, finding.Warning(finding.FoldJSON, r.Refusal.Function, "%s", r.Refusal.Message))
	case r.Refusal != nil:
		answer.Findings = append(answer.Findings, r.Refusal)
	}
	if r.Signature != nil {
		answer.InputType = records.Parameters(r.Signature).Encode()
	}
	return answer
}

// Check checks the cell of a job. It reads no namespace, so it leaves out what depends on the ones that the cell imports.
//
// Hostile source can make the compiler use much time and memory. Call Check only in a process that may fail.
func Check(q *api.CheckCode) Report {
	pkg, refusal := declarations(q)
	if pkg == nil {
		return Report{Refusal: refusal}
	}
	call, refusal := function(pkg, q.Call)
	if refusal != nil {
		return Report{Refusal: refusal}
	}
	r := Report{Signature: call}
	fold, refusal := function(pkg, q.FoldCall)
	switch {
	case refusal != nil:
		refusal.UnlessDeclared = refusal.Code == finding.NoFunction
		r.Refusal = refusal
	case call != nil && fold != nil:
		warning, err := jsonfit.CheckFold(jsonfit.Function{Name: q.Call, Signature: call}, jsonfit.Function{Name: q.FoldCall, Signature: fold})
		r.Warnings, r.Refusal = OfFold(q.FoldCall, warning, err)
		r.partial = errors.As(err, new(*jsonfit.PartialError))
	}
	if call != nil {
		r.Warnings = slices.Concat(r.Warnings, OfResults(q.Call, call), ofVariables(q))
	}
	return r
}

// declarations compiles the cell. It returns neither a package nor a refusal if only the tasks can tell.
func declarations(q *api.CheckCode) (*types.Package, *api.Finding) {
	unit, err := namespace.Imports(nil).Compile(nil, q.Engine, q.Source)
	if _, imports := errors.AsType[*namespace.MissingImportsError](err); imports {
		pkg, _ := cell.NewCompilerFor(cell.VM).Signatures(q.Source) // fails if signatures need the imports too
		return pkg, nil
	}
	if err == nil {
		pkg, _ := unit.Env.Types() // the tasks would report the same error
		return pkg, nil
	}
	refusal := OfCompiler(err)
	if refusal != nil {
		refusal.UnlessDeclared = q.Call == "" // such a cell only runs in the namespace of the fold
	}
	return nil, refusal
}

// OfCompiler returns the refusal for an error of the compiler. It returns nil if there is none, or if the compiler itself has failed.
func OfCompiler(err error) *api.Finding {
	var code string
	switch {
	case errors.As(err, new(*namespace.CompileError)):
		code = finding.Compile
	case errors.As(err, new(*namespace.NotAllowedError)):
		code = finding.NotAllowed
	case errors.As(err, new(*namespace.LimitError)):
		code = finding.Limit
	case errors.As(err, new(*namespace.EngineError)):
		code = finding.Engine
	default:
		return nil
	}
	return finding.Refusal(code, "", "%v", err)
}

// function returns the type of a function that farm can call. The empty name has neither a type nor a refusal.
func function(pkg *types.Package, name string) (*types.Signature, *api.Finding) {
	if name == "" {
		return nil, nil
	}
	f, ok := pkg.Scope().Lookup(name).(*types.Func)
	switch {
	case !ok:
		return nil, finding.Refusal(finding.NoFunction, name, "the source declares no function %s that can be called", name)
	case jsonfit.TakesContext(f.Signature()):
		return nil, finding.Refusal(finding.TakesContext, name, "%s takes a context.Context, which farm gives only to programs: remove the parameter", name)
	}
	return f.Signature(), nil
}

// OfFold returns the results of jsonfit.CheckFold as findings.
func OfFold(fold, warning string, err error) (warnings []*api.Finding, refusal *api.Finding) {
	switch {
	case err != nil:
		return nil, finding.Refusal(finding.FoldTypes, fold, "%v", err)
	case warning != "":
		return []*api.Finding{finding.Warning(finding.FoldJSON, fold, "%s", warning)}, nil
	}
	return nil, nil
}

// ofVariables names the package variables that the function changes.
func ofVariables(q *api.CheckCode) []*api.Finding {
	names := namespace.ChangedVariables(q.Source, q.Call)
	if len(names) == 0 {
		return nil
	}
	noun := "variables"
	if len(names) == 1 {
		noun = "variable"
	}
	return []*api.Finding{finding.Warning(finding.PackageVariables, q.Call, "%s changes the package %s %s, but each task starts with fresh variables, so the results "+
		"can depend on how farm groups the inputs; use local variables, and seed a generator from the input (see docs/jobs.md)", q.Call, noun, strings.Join(names, ", "))}
}
