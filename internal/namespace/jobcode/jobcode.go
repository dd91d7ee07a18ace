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

// Report is the result of a check. A finding is a message about the code, with an error code.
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
		signature := records.SignatureOf(r.Signature)
		answer.InputType, answer.ResultType = signature.Inputs.Encode(), signature.Results.Encode()
		answer.Columns = signature.Columns
	}
	return answer
}

// Check checks the cell of a job. It reads no namespace, so it skips the checks that depend on the
// namespaces that the cell imports.
//
// Hostile source can make the compiler use much time and memory. Call Check only in a process that
// may fail.
func Check(request *api.CheckCode) Report {
	pkg, refusal := compileDeclarations(request)
	if refusal != nil {
		return Report{Refusal: refusal}
	}
	if pkg == nil { // the declarations are unknown until a task runs
		return Report{Warnings: checkPurity(request)}
	}
	call, refusal := lookupFunction(pkg, request.Call)
	if refusal != nil {
		return Report{Refusal: refusal}
	}
	report := Report{Signature: call}
	fold, refusal := lookupFunction(pkg, request.FoldCall)
	switch {
	case refusal != nil:
		// The fold runs in a namespace, which may declare the function that the cell lacks.
		refusal.UnlessDeclared = refusal.Code == warning.NoFunction
		report.Refusal = refusal
	case call != nil && fold != nil:
		report.Warnings = OfFold(request.Call, request.FoldCall, records.CheckFold(call, fold))
	}
	if call != nil {
		folded := request.FoldCall != ""
		report.Warnings = slices.Concat(report.Warnings, OfResults(request.Call, call, folded), checkPurity(request))
	}
	return report
}

// compileDeclarations compiles the cell. Both results are nil if the declarations are unknown until
// a task runs, for example because their signatures need an imported namespace.
func compileDeclarations(request *api.CheckCode) (*types.Package, *api.Finding) {
	unit, err := namespace.Imports(nil).Compile(nil, request.Engine, request.Source)
	if _, needsImports := errors.AsType[*cell.MissingImportsError](err); needsImports {
		pkg, _ := cell.NewCompilerFor(cell.VM).Signatures(request.Source) // fails if signatures need the imports too
		return pkg, nil
	}
	if err == nil {
		pkg, _ := unit.Env.Types() // the tasks would report the same error
		return pkg, nil
	}
	refusal := OfCompiler(err)
	if refusal != nil {
		// Without a function for the inputs, the cell runs only in the namespace of the fold, which
		// may declare what the cell lacks.
		refusal.UnlessDeclared = request.Call == ""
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

// lookupFunction returns the type of a function that farm can call. The empty name has neither a
// type nor a refusal.
func lookupFunction(pkg *types.Package, name string) (*types.Signature, *api.Finding) {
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

// OfFold returns the findings for the result of records.CheckFold. A job that exists can have such a
// fold, and continues.
func OfFold(call, fold string, err error) []*api.Finding {
	if err == nil {
		return nil
	}
	return []*api.Finding{warning.RefusalOfNew(warning.FoldTypes, fold, "the fold %s does not fit the results of %s: %v", fold, call, err)}
}

// checkPurity returns the finding of package purity if the job's function changes package variables
// that the user has not marked as caches.
func checkPurity(request *api.CheckCode) []*api.Finding {
	code, err := cell.NewCompilerFor(cell.VM).SyntaxOf(request.Source)
	if err != nil { // the compiler has reported it
		return nil
	}
	if refusal := programOf(code, purity.Marked(request.Source)).Check(request.Call); refusal != nil {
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

// programOf returns the code of a cell or namespace in the form that package purity checks.
func programOf(code cell.Syntax, caches []string) purity.Program {
	main := purity.Package{Types: code.Package, Files: []*ast.File{code.File}, InitOrder: code.Info.InitOrder, Caches: caches}
	return purity.Program{Info: code.Info, Packages: []purity.Package{main}}
}
