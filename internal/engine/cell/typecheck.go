package cell

import (
	"cmp"
	"errors"
	"go/ast"
	"go/types"
	"maps"
	"runtime"
	"slices"
	"strings"

	"farm/internal/engine/internal/gosrc"
)

// checkedCell is a cell after the type check.
type checkedCell struct {
	resolvedCell
	reachable    reachable          // the part of after that the cell can use
	cellFunc     *ast.FuncDecl      // function made of the statements
	nodesToLower map[*Decl]ast.Decl // copies of declarations, which lowering may modify
	bodyChecked  func(*Decl) bool   // reports whether a declaration's body was checked

	file          *ast.File // everything that was type-checked
	pkg           *types.Package
	info          *types.Info
	resultImports map[string]string // imports that only the type of the result needs
}

// check is the third pass of the compiler. It type-checks the package as it will be after the cell.
// It checks the bodies of new declarations and of those that the engine needs and has not loaded
// yet. If the cell redefines a name, it checks all bodies, so that an incompatible change shows at
// the callers.
func (rc *resolvedCell) check() (*checkedCell, error) {
	cc := &checkedCell{resolvedCell: *rc, nodesToLower: map[*Decl]ast.Decl{}}
	redefined := cc.redefines()
	// Env.lowered marks the declarations that earlier cells have checked. The marks stay valid
	// unless a name changes its meaning.
	if !redefined {
		maps.Copy(cc.after.lowered, cc.before.lowered)
	}
	cc.reachable = cc.after.reachableFrom(cc.rootNames())
	mustEmit := func(d *Decl) bool {
		return slices.Contains(cc.added, d) || (cc.reachable.decls[d] && cc.after.lowered[d.Key] == nil)
	}
	// A function that uses an imported namespace is checked only if the cell needs it, because the
	// compiler may lack that namespace otherwise.
	withBody := func(d *Decl) bool { return (redefined && !cc.after.mentionsImportedNamespace(d)) || mustEmit(d) }
	cc.bodyChecked = withBody
	treeOf := func(d *Decl) ast.Decl {
		if !mustEmit(d) || cc.compiler.target == VM {
			return d.node
		}
		cc.nodesToLower[d] = gosrc.CopyTree(d.node, nil) // the rewriting for yaegi modifies the tree
		return cc.nodesToLower[d]
	}
	cc.stmts = bindFinalExpr(cc.stmts, cc.finalExpr)
	cc.cellFunc = cellFuncDecl(cc.stmts)
	funcs := append([]*ast.FuncDecl{cc.cellFunc}, cc.runOnce...)
	cc.file = cc.compiler.buildFile(cc.after, withBody, treeOf, funcs...)
	pkg, info, typeErrs := cc.compiler.typecheck(cc.file)
	cc.pkg, cc.info = pkg, info
	typeErrs = dropBindingErrors(typeErrs, cc.finalExpr)
	if len(typeErrs) > 0 {
		return nil, cc.markStale(cc.compiler.explainTypeErrors(typeErrs, info, cc.file), typeErrs)
	}
	return cc, nil
}

// rootNames returns the names at which the search for the reachable part of the namespace starts.
func (rc *resolvedCell) rootNames() map[string]bool {
	names := map[string]bool{}
	for _, name := range rc.alsoTouched {
		names[name] = true
	}
	for _, r := range rc.redeclared {
		names[r.Old.Name] = true // holds the old variable of a name that the cell declares again
	}
	for _, s := range rc.stmts {
		maps.Copy(names, gosrc.Mentions(s))
	}
	for _, f := range rc.runOnce {
		maps.Copy(names, gosrc.Mentions(f))
	}
	for _, d := range rc.added {
		for _, name := range d.names {
			names[name] = true
		}
	}
	return names
}

// redefines reports whether the cell changes the meaning of an existing name.
func (rc *resolvedCell) redefines() bool {
	// rc.redirected is set if functions were rewritten to reach a redeclared variable.
	return len(rc.replaced) > 0 || len(rc.changedVars) > 0 || rc.redirected
}

// checkedNode returns the syntax tree of a declaration that was type-checked.
func (cc *checkedCell) checkedNode(d *Decl) ast.Decl {
	if n := cc.nodesToLower[d]; n != nil {
		return n
	}
	return d.node
}

// noBodies and allBodies are callbacks for buildFile.
func noBodies(*Decl) bool  { return false }
func allBodies(*Decl) bool { return true }

// buildFile builds the file to type-check. The callback withBody reports whether a declaration
// needs its function body. The callback treeOf, unless it is nil, returns the syntax tree to use
// for such a declaration. Any further arguments are additional functions.
func (c *Compiler) buildFile(env *Env, withBody func(*Decl) bool, treeOf func(*Decl) ast.Decl, funcs ...*ast.FuncDecl) *ast.File {
	var decls []ast.Decl
	for _, d := range env.Decls {
		switch {
		case !withBody(d):
			decls = append(decls, gosrc.WithoutBody(d.node))
		case treeOf != nil:
			decls = append(decls, treeOf(d))
		default:
			decls = append(decls, d.node)
		}
	}
	if v := env.varDecl(); v != nil {
		decls = append(decls, v)
	}
	for _, d := range funcs {
		decls = append(decls, d)
	}
	return gosrc.File(env.Imports, decls, c.generatedPos)
}

func (c *Compiler) config() types.Config {
	return types.Config{Importer: c.importer, DisableUnusedImportCheck: true, GoVersion: gosrc.GoVersion, Sizes: types.SizesFor("gc", runtime.GOARCH)}
}

func (c *Compiler) typecheck(f *ast.File) (*types.Package, *types.Info, []types.Error) {
	return c.typecheckWith(c.config(), f)
}

// typecheckWith checks a file as package main, and returns all errors. The package and the info are
// usable after errors too, but incomplete.
func (c *Compiler) typecheckWith(conf types.Config, f *ast.File) (*types.Package, *types.Info, []types.Error) {
	var typeErrs []types.Error
	conf.Error = func(err error) {
		if te, ok := errors.AsType[types.Error](err); ok {
			typeErrs = append(typeErrs, te)
		}
	}
	info := gosrc.NewInfo()
	pkg, _ := conf.Check("main", c.fset, []*ast.File{f}, info)
	return pkg, info, allowUnexported(typeErrs, info)
}

// explainTypeErrors returns the error for a file that does not type-check. If the cause is a member
// that cells may not use, the error explains that.
func (c *Compiler) explainTypeErrors(typeErrs []types.Error, info *types.Info, f *ast.File) error {
	if err := cmp.Or(c.checkHiddenMembers(info, f), missingImports(info)); err != nil {
		return err
	}
	return c.typeErrors(c.adviseImports(typeErrs, info, f))
}

// typeErrors combines errors of the type checker into one, ordered by position.
func (c *Compiler) typeErrors(typeErrs []types.Error) error {
	sourceErr := &SourceError{}
	for _, typeErr := range sortErrors(typeErrs) {
		msg := c.positionText(typeErr.Pos) + ": " + strings.TrimPrefix(typeErr.Msg, notePrefix)
		if len(sourceErr.Msgs) < MaxMessages && !slices.Contains(sourceErr.Msgs, msg) {
			sourceErr.Msgs = append(sourceErr.Msgs, msg)
		}
	}
	return sourceErr
}

// notePrefix begins the messages with which the type checker explains the preceding error, such as
// "other declaration of x".
const notePrefix = "\t"

// sortErrors sorts errors by position and keeps notes behind the errors that they explain.
func sortErrors(typeErrs []types.Error) (out []types.Error) {
	var groups [][]types.Error
	for _, typeErr := range typeErrs {
		if n := len(groups); n > 0 && strings.HasPrefix(typeErr.Msg, notePrefix) {
			groups[n-1] = append(groups[n-1], typeErr)
			continue
		}
		groups = append(groups, []types.Error{typeErr})
	}
	slices.SortStableFunc(groups, func(a, b []types.Error) int { return int(a[0].Pos) - int(b[0].Pos) })
	return slices.Concat(groups...)
}
