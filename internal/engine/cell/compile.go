package cell

import (
	"fmt"
	"go/ast"
	"go/token"
	"go/types"
	"slices"
	"strings"

	"farm/internal/engine/internal/gosrc"
	"farm/internal/engine/typeinfo"
)

const (
	// BaseFile is the file name in all positions. The folder in front of it names the cell or the
	// declaration. Engines scope imports by file name, so one common name keeps imports valid from
	// one load to the next.
	BaseFile = "u.go"
	// cellNumberSeparator stands between "cell" and the unit's number in the folder name of a
	// cell's statements.
	cellNumberSeparator = "#"
	// GeneratedDir is the folder name of code that the front end generated.
	GeneratedDir = "__run"
	cellFuncName = "__cell" // name of the function that contains the statements
	// Reserved is the prefix of names that cells cannot declare: two underscores.
	Reserved = gosrc.Reserved
)

// Compiler parses and checks cells. It is not safe for concurrent use. It keeps the positions of
// all source that it has parsed, so its memory grows: replace it when Size becomes too large.
type Compiler struct {
	fset         *token.FileSet
	importer     *cellImporter
	generatedPos token.Pos // position of generated nodes; unlike token.NoPos, it is valid
	target       Target
	units        int // number of units so far

	declaredAt map[string]token.Position // positions of the current cell's declarations, by file name
}

// NewCompiler returns a compiler for yaegi.
func NewCompiler() *Compiler { return NewCompilerFor(Yaegi) }

// NewCompilerFor returns a compiler for the given target.
func NewCompilerFor(target Target) *Compiler {
	c := &Compiler{fset: token.NewFileSet(), target: target}
	c.importer = &cellImporter{Importer: typeinfo.New(partialPackages()...), target: target}
	f := c.fset.AddFile("namespace", -1, 1)
	c.generatedPos = f.Pos(0)
	return c
}

// Size returns the number of bytes of source that the compiler has parsed.
func (c *Compiler) Size() int { return c.fset.Base() }

// Unit is a compiled cell or function call, ready for an engine.
type Unit struct {
	Number int    // unique among the units of a compiler
	Before *Env   // namespace before the cell
	Env    *Env   // namespace after the cell
	Func   string // function to run; it has no parameters and no results
	Code   string // Go source of Func, rewritten for yaegi
	Defs   []Def  // everything that Code needs, in loading order
	// Tagged has, by name, the types that Code and Defs put into empty interfaces together with
	// their names, because yaegi would lose the names there.
	Tagged map[string][]types.Type

	// The vm uses the following fields instead of Code.
	Trees   []ast.Decl
	Imports map[string]string // imports of Trees: local name → path
	Program bool              // whether the cell is a whole program
	// Literals holds the outermost function literals in Trees.
	Literals map[*ast.FuncLit]*Literal
	// GuestMembers lists the members of imported namespaces that the code may use, by
	// ImportedNamespace.Alias. "Guest" means an imported namespace here.
	GuestMembers map[string][]string
	// Unkeepable is the reason why the cell's namespace cannot be stored afterwards, or nil. Such a
	// cell can only run in a private namespace.
	Unkeepable error

	// Vars lists the variables that the code may use, including the new ones. New lists the names
	// of the new ones.
	Vars []Var
	New  []string
	// Redeclared lists the variables of Vars that take the names of existing ones. A stored
	// function literal that uses such a name must keep the old variable, so it gets a new
	// declaration that captures it. Recaptured has these declarations, by the names of the
	// declarations that they replace.
	Redeclared []Redeclared
	Recaptured map[string]Recaptured
	// In and Out are variables of the unit, not of the namespace. The caller sets In before the run
	// and reads Out after it.
	In, Out  []Var
	Variadic bool // whether the last of In is a variadic parameter
	// TypeChanges maps each type that the cell redefines to its position ("line:col") in the cell.
	// Retyped lists the variables whose types use such a type. Overwritten lists the variables
	// whose old values the cell cannot read; it is only set when the cell changes a declaration or
	// the type of a variable.
	TypeChanges map[string]string
	Retyped     []string
	Overwritten []string
	// DerivedTypes lists the types of TypeChanges that change only through another declaration, as
	// "type Grid [N]int" does with the constant N.
	DerivedTypes []string
	// FinalValues lists values that certainly remain in variables after the run. The caller can
	// thus refuse a value that cannot be stored before the cell runs.
	FinalValues []FinalValue
	// Result is the result's type as users see it, or "" if there is no result.
	Result string
	// Opaque reports that the result's type cannot be written in Go source. Out is empty then.
	Opaque bool
	// Generated reports whether the compiler wrote the statements, as it does for a function call.
	Generated bool
}

// Var is a variable and its exact static type.
type Var struct {
	Name string
	Type types.Type
	Expr string // source of the type, valid in the namespace
}

// Compile compiles a cell against env and does not modify env. The variables in alsoTouched count
// as used by the cell even if it does not mention them. Errors have the type *SourceError,
// *NotAllowedError or *MissingImportsError.
func (c *Compiler) Compile(env *Env, src string, alsoTouched ...string) (u *Unit, err error) {
	// Source is hostile. A bug in this package or in the type checker must not end the process.
	defer func() {
		if r := recover(); r != nil {
			u, err = nil, panicError(r)
		}
	}()
	if code, vars, ok := CutReplacing(src); ok { // the cell may remove what no longer fits
		return c.compileReplacing(env, code, vars, alsoTouched)
	}
	return c.newParsedCell(env, alsoTouched).compile(src)
}

// panicError returns the error for a panic in the front end.
func panicError(recovered any) error {
	return &NotAllowedError{What: "this cell", Why: fmt.Sprint("this is a bug in farm's front end: ", recovered), Pos: "1:1", Internal: true}
}

// compile runs the steps that the package comment lists.
func (pc *parsedCell) compile(src string) (*Unit, error) {
	if err := pc.parseCell(src); err != nil {
		return nil, err
	}
	resolved, err := pc.resolveTopVars()
	if err != nil {
		return nil, err
	}
	checked, err := resolved.check()
	if err != nil {
		return nil, err
	}
	if err := checked.checkAllowed(); err != nil {
		return nil, err
	}
	unkeepable, err := checked.checkNamespaceImportRules()
	if err != nil {
		return nil, err
	}
	// For yaegi, emit modifies the statements, so analyze them before.
	finalValues := checked.finalValues()
	retyped, typeChanges, derived := checked.retypedVars()
	var overwritten []string
	if checked.redefines() {
		overwritten = checked.overwrittenVars()
	}
	u, err := checked.emit()
	if err != nil {
		return nil, err
	}
	u.FinalValues = finalValues
	u.Retyped, u.TypeChanges, u.DerivedTypes = retyped, typeChanges, derived
	u.Overwritten = overwritten
	u.Unkeepable = unkeepable
	checked.finishRedeclared(u)
	return u, nil
}

// CheckSyntax checks the parts of a cell that do not depend on a namespace: its syntax and its
// imports. Errors have the type *SourceError or *NotAllowedError.
func (c *Compiler) CheckSyntax(src string) (err error) {
	defer func() {
		if r := recover(); r != nil {
			err = panicError(r)
		}
	}()
	return c.newParsedCell(c.emptyEnv(), nil).parsePieces(src)
}

// startUnit begins the next unit and returns its number.
func (c *Compiler) startUnit() int {
	c.units++
	c.declaredAt = map[string]token.Position{}
	return c.units
}

// CompileCall returns a unit that calls a function of env. The unit's In holds the parameters and
// Out the results.
func (c *Compiler) CompileCall(env *Env, funcName string, alsoTouched ...string) (*Unit, error) {
	pkg, err := env.Types()
	if err != nil {
		return nil, err
	}
	function, ok := pkg.Scope().Lookup(funcName).(*types.Func)
	if !ok {
		return nil, &SourceError{Msgs: []string{fmt.Sprintf("%s is not a function of the namespace", funcName)}}
	}
	sig := function.Signature()
	if sig.TypeParams() != nil {
		return nil, &SourceError{Msgs: []string{fmt.Sprintf("%s has type parameters: call a function without type parameters", funcName)}}
	}
	if sig.Params().Len() > 0 && types.TypeString(types.Unalias(sig.Params().At(0).Type()), nil) == "context.Context" {
		return nil, &SourceError{Msgs: []string{fmt.Sprintf("%s takes a context.Context, which farm gives only to programs, and not to cells or folds: "+
			"remove the parameter, or add a function that calls it with context.Background()", funcName)}}
	}
	// The call is a cell with one statement, whose arguments are variables of the unit.
	parsed := c.newParsedCell(env, alsoTouched)
	var params []Var
	var args []string
	for v := range sig.Params().Variables() {
		expr, err := typeExpr(v.Type(), pkg, env, parsed.imports)
		if err != nil {
			return nil, &SourceError{Msgs: []string{fmt.Sprintf("parameter %s of %s: %v", v.Name(), funcName, err)}}
		}
		name := fmt.Sprintf("__in%d_%d", parsed.number, len(params))
		params = append(params, Var{Name: name, Type: v.Type(), Expr: expr})
		args = append(args, name)
		parsed.vars[name] = expr
	}
	call := funcName + "(" + strings.Join(args, ", ")
	if sig.Variadic() {
		call += "..."
	}
	call, err = parsed.withPlainError(call+")", sig.Results(), pkg)
	if err != nil {
		return nil, &SourceError{Msgs: []string{fmt.Sprintf("result of %s: %v", funcName, err)}}
	}
	if err := parsed.parseStmts([]piece{{kind: stmtPiece, src: call, line: 1, col: 1}}); err != nil {
		return nil, err
	}
	// The call declares nothing, so all declarations are kept, and resolveTopVars is needless.
	parsed.kept = env.Decls
	resolved := &resolvedCell{parsedCell: *parsed, after: c.newEnv(parsed.imports, slices.Clone(env.Decls), parsed.vars)}
	checked, err := resolved.check()
	if err != nil {
		return nil, err
	}
	u, err := checked.emit()
	if err != nil {
		return nil, err
	}
	u.Env = env // without the arguments, which the namespace does not keep
	u.In, u.Variadic = params, sig.Variadic()
	u.Generated = true
	u.Vars = slices.DeleteFunc(u.Vars, func(v Var) bool { return slices.Contains(args, v.Name) })
	return u, nil
}

// withPlainError wraps the source of a call whose last result has a custom error type such as
// *MyError, so that this result has the type error. A nil *MyError becomes a nil error. Other calls
// stay as they are.
func (pc *parsedCell) withPlainError(call string, results *types.Tuple, pkg *types.Package) (string, error) {
	last := results.Len() - 1
	if last < 0 || !isCustomError(results.At(last).Type()) {
		return call, nil
	}
	var otherTypes, otherVars strings.Builder
	for i := range last {
		expr, err := typeExpr(results.At(i).Type(), pkg, pc.before, pc.imports)
		if err != nil {
			return "", err
		}
		otherTypes.WriteString(expr + ", ")
		fmt.Fprintf(&otherVars, "__r%d, ", i)
	}
	// For results (int, *MyError), the wrapper is "func() (int, error) { __r0, __e := f(); … }()".
	const wrapper = "func() (%[1]serror) { %[2]s__e := %[3]s; if __e == nil { return %[2]snil }; var __err error = __e; return %[2]s__err }()"
	return fmt.Sprintf(wrapper, otherTypes.String(), otherVars.String(), call), nil
}

// isCustomError reports whether t is not written as error, but is an error that can be nil.
func isCustomError(t types.Type) bool {
	plain := types.Universe.Lookup("error").Type()
	return t != plain && types.AssignableTo(t, plain) && types.AssignableTo(types.Typ[types.UntypedNil], t)
}

// Types returns a type-checked package with the variables and with the declarations without
// function bodies.
func (e *Env) Types() (_ *types.Package, err error) {
	if e.types == nil {
		e.types, err = e.checkSignatures()
	}
	return e.types, err
}

// checkSignatures type-checks the namespace without function bodies. Unlike Types, it returns a new
// package for each call.
func (e *Env) checkSignatures() (*types.Package, error) {
	e.compiler.startUnit()
	pkg, _, typeErrs := e.compiler.typecheck(e.compiler.buildFile(e, noBodies, nil))
	if len(typeErrs) > 0 {
		return nil, e.compiler.typeErrors(typeErrs)
	}
	return pkg, nil
}

func (pc *parsedCell) errorAt(pos token.Pos, format string, args ...any) error {
	return &SourceError{Msgs: []string{pc.compiler.positionText(pos) + ": " + fmt.Sprintf(format, args...)}}
}
