// Package jobcode checks the code of a job before anything runs: it must compile and declare its
// functions, and the results must fit the fold. The command calls it in its own process. For all
// other clients a node calls it in a process for cells, because package tasks links no compiler.
package jobcode

import (
	"errors"
	"go/ast"
	"go/types"
	"slices"

	"farm/internal/api"
	"farm/internal/base/text/jsonfit"
	"farm/internal/engine/cell"
	"farm/internal/namespace"
	"farm/internal/tables/records"
	"farm/internal/work/purity"
	"farm/internal/work/warning"
)

// Report is the result of a check.
type Report struct {
	Signature *types.Signature // of the function for the inputs; nil if it is not known
	Warnings  []*api.Finding   // also has the findings that refuse a job only if it is new
	Refusal   *api.Finding     // nil if the job can start
}

// Findings returns the report as the answer of a node.
func (r Report) Findings() *api.Findings {
	answer := &api.Findings{Findings: slices.Clone(r.Warnings)}
	if r.Refusal != nil {
		answer.Findings = append(answer.Findings, r.Refusal)
	}
	if r.Signature != nil {
		types := records.SignatureOf(r.Signature)
		answer.InputType, answer.ResultType = types.Inputs.Encode(), types.Results.Encode()
	}
	return answer
}

// Check checks the cell of a job. It reads no namespace, so it skips the checks that depend on the
// namespaces that the cell imports.
//
// Hostile source can make the compiler use much time and memory. Call Check only in a process that
// may fail.
func Check(q *api.CheckCode) Report {
	pkg, refusal := declarations(q)
	if refusal != nil {
		return Report{Refusal: refusal}
	}
	if pkg == nil {
		return Report{Warnings: ofVariables(q)}
	}
	call, refusal := function(pkg, q.Call)
	if refusal != nil {
		return Report{Refusal: refusal}
	}
	r := Report{Signature: call}
	fold, refusal := function(pkg, q.FoldCall)
	switch {
	case refusal != nil:
		// The namespace of the fold may declare that function, and the refusal is then void.
		refusal.UnlessDeclared = refusal.Code == warning.NoFunction
		r.Refusal = refusal
	case call != nil && fold != nil:
		warning, err := jsonfit.CheckFold(jsonfit.Function{Name: q.Call, Signature: call}, jsonfit.Function{Name: q.FoldCall, Signature: fold})
		r.Warnings, r.Refusal = OfFold(q.FoldCall, warning, err)
	}
	if call != nil {
		r.Warnings = slices.Concat(r.Warnings, OfResults(q.Call, call, q.FoldCall != ""), ofVariables(q))
	}
	return r
}

// declarations compiles the cell. Both results are nil if the declarations are unknown until a task
// runs, for example because their signatures need an imported namespace.
func declarations(q *api.CheckCode) (*types.Package, *api.Finding) {
	unit, err := namespace.Imports(nil).Compile(nil, q.Engine, q.Source)
	if _, imports := errors.AsType[*cell.MissingImportsError](err); imports {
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

// OfCompiler returns the refusal for an error of the compiler. It returns nil if there is none, or
// if the compiler itself has failed.
func OfCompiler(err error) *api.Finding {
	var code string
	switch {
	case errors.As(err, new(*namespace.CompileError)):
		code = warning.CompileCode
	case errors.As(err, new(*namespace.NotAllowedError)):
		code = warning.NotAllowedCode
	case errors.As(err, new(*namespace.LimitError)):
		code = warning.LimitCode
	case errors.As(err, new(*namespace.EngineError)):
		code = warning.EngineCode
	default:
		return nil
	}
	return warning.Refusal(code, "", "%v", err)
}

// function returns the type of a function that farm can call. The empty name has neither a type nor
// a refusal.
func function(pkg *types.Package, name string) (*types.Signature, *api.Finding) {
	if name == "" {
		return nil, nil
	}
	f, ok := pkg.Scope().Lookup(name).(*types.Func)
	switch {
	case !ok:
		return nil, warning.Refusal(warning.NoFunction, name, "the source declares no function %s that can be called", name)
	case jsonfit.TakesContext(f.Signature()):
		return nil, warning.Refusal(warning.TakesContext, name, "%s takes a context.Context, which farm gives only to programs: remove the parameter", name)
	}
	return f.Signature(), nil
}

// OfFold returns the results of jsonfit.CheckFold as findings.
func OfFold(fold, message string, err error) (warnings []*api.Finding, refusal *api.Finding) {
	switch {
	case err != nil:
		return nil, warning.Refusal(warning.FoldTypes, fold, "%v", err)
	case message != "":
		return []*api.Finding{warning.Finding(warning.FoldJSON, fold, "%s", message)}, nil
	}
	return nil, nil
}

// ofVariables returns a refusal if the job's function changes package variables.
func ofVariables(q *api.CheckCode) []*api.Finding {
	code, err := cell.NewCompilerFor(cell.VM).SyntaxOf(q.Source)
	if err != nil { // the compiler has reported it
		return nil
	}
	if refusal := programOf(code, purity.Marked(q.Source)).Check(q.Call); refusal != nil {
		return []*api.Finding{refusal}
	}
	return nil
}

// OfStoredVariables returns the refusal of a function of a namespace that changes variables other
// than the caches, or nil. caches names the variables that the user has marked as caches.
func OfStoredVariables(env *cell.Env, function string, caches []string) *api.Finding {
	program := programOf(env.Syntax(), caches)
	program.Stored = true
	return program.Check(function)
}

func programOf(code cell.Syntax, caches []string) purity.Program {
	main := purity.Package{Types: code.Package, Files: []*ast.File{code.File}, InitOrder: code.Info.InitOrder, Caches: caches}
	return purity.Program{Info: code.Info, Packages: []purity.Package{main}}
}
