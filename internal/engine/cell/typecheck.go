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
		for k, d := range cc.before.lowered {
			cc.after.lowered[k] = d
		}
	}
	// The search for the reachable part of the namespace starts at these names.
	seeds := map[string]bool{}
	for _, n := range cc.alsoTouched {
		seeds[n] = true
	}
	for _, r := range cc.redeclared {
		seeds[r.Old.Name] = true // holds the old variable of a name that the cell declares again
	}
	for _, s := range cc.stmts {
		for n := range gosrc.Mentions(s) {
			seeds[n] = true
		}
	}
	for _, f := range cc.runOnce {
		maps.Copy(seeds, gosrc.Mentions(f))
	}
	for _, d := range cc.added {
		for _, n := range d.names {
			seeds[n] = true
		}
	}
	cc.reachable = cc.after.reachableFrom(seeds)
	emitted := func(d *Decl) bool {
		return slices.Contains(cc.added, d) || cc.reachable.decls[d] && cc.after.lowered[d.Key] == nil
	}
	withBody := func(d *Decl) bool { return (redefined && !cc.after.mentionsImportedNamespace(d)) || emitted(d) }
	cc.bodyChecked = withBody
	node := func(d *Decl) ast.Decl {
		if !emitted(d) || cc.c.target == VM {
			return d.node
		}
		cc.nodesToLower[d] = gosrc.CopyTree(d.node, nil) // lowering modifies the tree
		return cc.nodesToLower[d]
	}
	cc.stmts = bindTrailing(cc.stmts, cc.trailing)
	cc.cellFunc = cellFuncDecl(cc.stmts)
	cc.file = cc.c.buildFile(cc.after, withBody, node, append([]*ast.FuncDecl{cc.cellFunc}, cc.runOnce...)...)
	pkg, info, list := cc.c.typecheck(cc.file)
	cc.pkg, cc.info = pkg, info
	list = dropBindingErrors(list, cc.trailing)
	if len(list) > 0 {
		return nil, cc.withStale(cc.c.checkError(list, info, cc.file), list)
	}
	return cc, nil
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

// buildFile builds the file to type-check. The callback withBody reports whether a declaration
// needs its function body. The callback node, unless it is nil, returns the syntax tree to use for
// such a declaration. Any further arguments are additional functions.
func (c *Compiler) buildFile(env *Env, withBody func(*Decl) bool, node func(*Decl) ast.Decl, funcs ...*ast.FuncDecl) *ast.File {
	var decls []ast.Decl
	for _, d := range env.Decls {
		switch {
		case !withBody(d):
			decls = append(decls, gosrc.WithoutBody(d.node))
		case node != nil:
			decls = append(decls, node(d))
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
	return gosrc.File(env.Imports, decls, c.noPos)
}

func (c *Compiler) config() types.Config {
	return types.Config{Importer: c.importer, DisableUnusedImportCheck: true, GoVersion: gosrc.GoVersion, Sizes: types.SizesFor("gc", runtime.GOARCH)}
}

func (c *Compiler) typecheck(f *ast.File) (*types.Package, *types.Info, []types.Error) {
	return c.typecheckWith(c.config(), f)
}

func (c *Compiler) typecheckWith(conf types.Config, f *ast.File) (*types.Package, *types.Info, []types.Error) {
	var list []types.Error
	conf.Error = func(err error) {
		if te, ok := errors.AsType[types.Error](err); ok {
			list = append(list, te)
		}
	}
	info := gosrc.NewInfo()
	pkg, _ := conf.Check("main", c.fset, []*ast.File{f}, info)
	return pkg, info, allowUnexported(list, info)
}

// checkError returns the error for a file that does not type-check. If the cause is a member that
// cells may not use, the error explains that.
func (c *Compiler) checkError(list []types.Error, info *types.Info, f *ast.File) error {
	if err := cmp.Or(c.hiddenMember(info, f), missingImports(info)); err != nil {
		return err
	}
	return c.typeErrors(c.adviseImports(list, info, f))
}

// typeErrors combines errors of the type checker into one, ordered by position.
func (c *Compiler) typeErrors(list []types.Error) error {
	e := &SourceError{}
	for _, x := range sortErrors(list) {
		m := c.positionText(x.Pos) + ": " + strings.TrimPrefix(x.Msg, noteMark)
		if len(e.Msgs) < MaxMessages && !slices.Contains(e.Msgs, m) {
			e.Msgs = append(e.Msgs, m)
		}
	}
	return e
}

// noteMark begins the messages with which the type checker explains the preceding error, such as
// "other declaration of x".
const noteMark = "\t"

// sortErrors sorts errors by position and keeps notes behind the errors that they explain.
func sortErrors(list []types.Error) (out []types.Error) {
	var groups [][]types.Error
	for _, x := range list {
		if n := len(groups); n > 0 && strings.HasPrefix(x.Msg, noteMark) {
			groups[n-1] = append(groups[n-1], x)
			continue
		}
		groups = append(groups, []types.Error{x})
	}
	slices.SortStableFunc(groups, func(a, b []types.Error) int { return int(a[0].Pos) - int(b[0].Pos) })
	return slices.Concat(groups...)
}
