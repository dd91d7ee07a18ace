package cell

import (
	"fmt"
	"go/ast"
	"go/token"
	"go/types"
	"maps"
	"slices"
	"strings"

	"farm/internal/engine/internal/gosrc"
)

// A declaration makes a new variable, also if the namespace has one with that name. An engine keeps
// each name at a fixed address, so the new variable gets that address. The old variable moves
// before the cell runs: the caller decodes its stored value into a variable of the unit, and stored
// pointers to the old variable then lead there.
//
// For example, after an earlier cell with "x := 1; p := &x", the cell "x := x + 1" reads the old
// x, and p still points to it.
//
// A variable of the unit has a reserved name, and exists only while the cell runs.
//
// Three kinds of code refer to the old variable by its name, and separateOldVars rewrites them:
//
//   - Statements before the declaration use the variable of the unit (redirectStatements).
//   - Function literals that variables hold capture the old variable from now on
//     (recaptureLiterals).
//   - Functions that can run before the declaration follow a pointer, which the declaration moves
//     to the new variable. This form of them exists only in the unit (redirectFuncs).

// Redeclared is a variable of the namespace whose name the cell declares again.
type Redeclared struct {
	Name string
	Old  Var  // variable of the unit that must receive the old variable
	Used bool // whether the code can use Old before the declaration
	// Done is set if the variable keeps its type, and the cell can succeed without reaching the
	// declaration. It names a bool of the unit, which the declaration sets.
	Done string
}

// Recaptured is the new declaration of a stored function literal that uses redeclared variables. It
// captures the old variables, which no longer have a name in the namespace.
type Recaptured struct {
	Name string   // its declaration
	Vars []string // the variables that it captures in addition
}

// Prefixes of the names that stand for a redeclared variable.
const (
	oldPrefix      = Reserved + "old_"  // Redeclared.Old
	donePrefix     = Reserved + "done_" // Redeclared.Done
	currentPrefix  = Reserved + "now_"  // the pointer that functions follow
	capturedPrefix = Reserved + "was_"  // a local pointer to the old variable, which literals of the cell capture
)

// separateOldVars finds the redeclared variables, and rewrites the code that means the old ones.
// The parameter uses lists the identifiers in the statements that denote variables of earlier
// cells.
func (rc *resolvedCell) separateOldVars(uses []*ast.Ident) error {
	rc.findRedeclared()
	if err := rc.checkOldTypesExist(uses); err != nil {
		return err
	}
	if len(rc.redeclared) == 0 {
		return nil
	}
	if err := rc.recaptureLiterals(); err != nil {
		return err
	}
	rc.remaining = rc.after // the namespace that remains, without the variables of the unit
	vars := maps.Clone(rc.vars)
	for _, r := range rc.redeclared {
		vars[r.Old.Name] = r.Old.Expr
	}
	if rc.program == nil { // the variables of a program exist before its first statement
		rc.redirectStatements(uses)
		rc.addDoneFlags(vars)
		if err := rc.redirectFuncs(vars); err != nil {
			return err
		}
	}
	rc.after = rc.compiler.newEnv(rc.imports, slices.Concat(rc.kept, rc.added), vars)
	if !rc.redirected { // no function has changed, so both share the checked declarations
		rc.after.lowered = rc.remaining.lowered
	}
	return nil
}

// findRedeclared lists the variables that the cell declares again. It omits those whose old type
// does not exist after the cell.
func (rc *resolvedCell) findRedeclared() {
	oldVars := map[string]string{}
	for _, name := range rc.topVars {
		if expr, ok := rc.before.Vars[name]; ok {
			// An engine keeps one type for each name, so the name contains a hash of the type.
			hash := gosrc.HashOf(expr)
			old := Var{Name: fmt.Sprintf("%s%s_%x", oldPrefix, name, hash[:4]), Expr: expr}
			rc.redeclared = append(rc.redeclared, &Redeclared{Name: name, Old: old})
			oldVars[old.Name] = expr
		}
	}
	if len(oldVars) == 0 || !rc.redefines() {
		return
	}
	// Check the old variables against the new declarations, to find those whose type is gone.
	maps.Copy(oldVars, rc.vars)
	env := rc.compiler.newEnv(rc.imports, slices.Concat(rc.kept, rc.added), oldVars)
	_, _, typeErrs := rc.compiler.typecheck(rc.compiler.buildFile(env, noBodies, nil))
	_, invalid := env.faultyParts(typeErrs)
	rc.redeclared = slices.DeleteFunc(rc.redeclared, func(r *Redeclared) bool { return slices.Contains(invalid, r.Old.Name) })
}

// findOld returns the redeclared variable with a name, or nil.
func (rc *resolvedCell) findOld(name string) *Redeclared {
	if i := slices.IndexFunc(rc.redeclared, func(r *Redeclared) bool { return r.Name == name }); i >= 0 {
		return rc.redeclared[i]
	}
	return nil
}

// checkOldTypesExist refuses a cell that uses an old variable although it removes its type.
func (rc *resolvedCell) checkOldTypesExist(uses []*ast.Ident) error {
	for _, id := range uses {
		if rc.topVarIdents[id.Name] != nil && rc.findOld(id.Name) == nil {
			return rc.errorAt(id.Pos(), "this cell uses the earlier %s, but removes its type %s: declare the new variable in another cell", id.Name, rc.before.Vars[id.Name])
		}
	}
	return nil
}

// packageVarUses returns the identifiers under a node that denote package variables, in source
// order.
func packageVarUses(n ast.Node, pkg *types.Package, info *types.Info) (uses []*ast.Ident) {
	ast.Inspect(n, func(n ast.Node) bool {
		if id, ok := n.(*ast.Ident); ok {
			if v, ok := info.Uses[id].(*types.Var); ok && v.Parent() == pkg.Scope() {
				uses = append(uses, id)
			}
		}
		return true
	})
	return uses
}

// usesInBodies returns the uses of redeclared variables in the selected functions of env.
func (rc *resolvedCell) usesInBodies(env *Env, selected func(*Decl) bool) map[*Decl][]*ast.Ident {
	uses := map[*Decl][]*ast.Ident{}
	for _, d := range env.Decls {
		_, isFunc := d.node.(*ast.FuncDecl)
		if isFunc && selected(d) && slices.ContainsFunc(rc.redeclared, func(r *Redeclared) bool { return d.mentioned[r.Name] }) {
			uses[d] = nil
		}
	}
	if len(uses) == 0 {
		return nil
	}
	withBody := func(d *Decl) bool {
		_, ok := uses[d]
		return ok
	}
	pkg, info, _ := rc.compiler.typecheck(rc.compiler.buildFile(env, withBody, nil)) // the check of the whole package reports errors
	for d := range uses {
		all := packageVarUses(d.node.(*ast.FuncDecl).Body, pkg, info)
		uses[d] = slices.DeleteFunc(all, func(id *ast.Ident) bool { return rc.findOld(id.Name) == nil })
	}
	return uses
}

// recaptureLiterals replaces each stored function literal that uses redeclared variables by one
// that has them as parameters, like other captured variables.
func (rc *resolvedCell) recaptureLiterals() error {
	uses := rc.usesInBodies(rc.before, func(d *Decl) bool { return IsLiteral(d.Key) })
	var kept []*Decl
	for _, d := range rc.kept {
		if len(uses[d]) == 0 {
			kept = append(kept, d)
			continue
		}
		var vars []string
		for _, id := range uses[d] {
			vars = append(vars, id.Name)
		}
		slices.Sort(vars)
		vars = slices.Compact(vars)
		replacement, err := rc.compiler.parseDecl(withCaptured(d, vars, rc.before.Vars).Decl())
		if err != nil {
			return err
		}
		if rc.recaptured == nil {
			rc.recaptured = map[string]Recaptured{}
		}
		rc.recaptured[d.Key] = Recaptured{Name: replacement.Key, Vars: vars}
		exists := rc.before.Find(replacement.Key) != nil || slices.ContainsFunc(kept, func(d *Decl) bool { return d.Key == replacement.Key })
		if !exists {
			kept = append(kept, replacement)
		}
	}
	if len(rc.recaptured) > 0 {
		rc.kept = kept
		rc.after = rc.compiler.newEnv(rc.imports, slices.Concat(rc.kept, rc.added), rc.vars)
	}
	return nil
}

// redirectStatements rewrites the identifiers in the statements that mean an old variable, so that
// they use the variable of the unit that holds it.
func (rc *resolvedCell) redirectStatements(uses []*ast.Ident) {
	uses = slices.DeleteFunc(uses, func(id *ast.Ident) bool { return rc.findOld(id.Name) == nil })
	if len(uses) == 0 {
		return
	}
	inLiterals := rc.identsInLiterals()
	replacements := map[ast.Node]ast.Node{}
	var pointers []ast.Stmt
	hasPointer := map[string]bool{}
	for _, id := range uses {
		r := rc.findOld(id.Name)
		r.Used = true
		if !inLiterals[id] || rc.compiler.target != VM { // only the vm stores functions
			replacements[id] = &ast.Ident{Name: r.Old.Name, NamePos: id.Pos()}
			continue
		}
		// A stored literal outlives the variables of the unit, so it captures a local pointer.
		replacements[id] = gosrc.MustParseExpr(derefSource(capturedPrefix, id), id.Pos())
		rc.capturedUses = append(rc.capturedUses, id)
		if !hasPointer[id.Name] {
			hasPointer[id.Name] = true
			pointers = append(pointers, newAssignment(capturedPrefix+id.Name, token.DEFINE, "&"+r.Old.Name, id.Pos()))
		}
	}
	for i, s := range rc.stmts {
		rc.stmts[i] = gosrc.CopyTree(s, func(n ast.Node) ast.Node { return replacements[n] })
	}
	if rc.finalExpr != nil {
		rc.finalExpr = gosrc.ValueOf(rc.stmts[len(rc.stmts)-1])
	}
	rc.stmts = append(pointers, rc.stmts...)
}

// identsInLiterals returns the identifiers in the function literals of the statements.
func (rc *resolvedCell) identsInLiterals() map[*ast.Ident]bool {
	found := map[*ast.Ident]bool{}
	ast.PreorderStack(&ast.BlockStmt{List: rc.stmts}, nil, func(n ast.Node, around []ast.Node) bool {
		if id, ok := n.(*ast.Ident); ok && slices.ContainsFunc(around, isNode[*ast.FuncLit]) {
			found[id] = true
		}
		return true
	})
	return found
}

func isNode[N ast.Node](n ast.Node) bool {
	_, ok := n.(N)
	return ok
}

// derefSource returns the source that uses a variable through the pointer with the given prefix.
func derefSource(prefix string, id *ast.Ident) string { return "(*" + prefix + id.Name + ")" }

// throughPointers returns source in which each of the given identifiers goes through a pointer: x
// becomes (*PREFIXx). The parameter start is the position of the first byte of src.
func throughPointers(src string, start token.Pos, uses []*ast.Ident, prefix string) string {
	var b strings.Builder
	copied := 0
	for _, id := range uses {
		if at := int(id.Pos() - start); at >= copied && at < len(src) {
			b.WriteString(src[copied:at] + derefSource(prefix, id))
			copied = at + len(id.Name)
		}
	}
	return b.String() + src[copied:]
}

// newAssignment returns the statement "name = value" or "name := value", depending on tok.
func newAssignment(name string, tok token.Token, value string, pos token.Pos) ast.Stmt {
	return &ast.AssignStmt{Lhs: []ast.Expr{&ast.Ident{Name: name, NamePos: pos}}, Tok: tok, TokPos: pos, Rhs: []ast.Expr{gosrc.MustParseExpr(value, pos)}}
}

// keepsType reports whether the new variable has the type of the old one.
func (rc *resolvedCell) keepsType(r *Redeclared) bool { return rc.vars[r.Name] == r.Old.Expr }

// declarationEnd returns the number of statements up to and including the declaration of a
// variable. The declaration has become an assignment by now. It is the first assignment to the
// name, because redirectStatements has renamed the earlier uses.
func (rc *resolvedCell) declarationEnd(name string) int {
	return 1 + slices.IndexFunc(rc.stmts, func(s ast.Stmt) bool {
		lhs, _ := assignmentSides(unlabeled(s))
		return slices.ContainsFunc(lhs, func(x ast.Expr) bool {
			id, ok := x.(*ast.Ident)
			return ok && id.Name == name
		})
	})
}

// assignAfterDeclaration inserts an assignment behind the declaration of r.
func (rc *resolvedCell) assignAfterDeclaration(r *Redeclared, name, value string) {
	s := newAssignment(name, token.ASSIGN, value, rc.topVarIdents[r.Name].Pos())
	rc.stmts = slices.Insert(rc.stmts, rc.declarationEnd(r.Name), s)
}

// addDoneFlags sets Redeclared.Done if the cell can skip statements, and adds these flags to vars.
// A variable whose type changes gets no flag.
func (rc *resolvedCell) addDoneFlags(vars map[string]string) {
	if !rc.canSkipStatements() {
		return
	}
	for _, r := range rc.redeclared {
		if rc.keepsType(r) {
			r.Done = donePrefix + r.Name
			vars[r.Done] = "bool"
			rc.assignAfterDeclaration(r, r.Done, "true")
		}
	}
}

// canSkipStatements reports whether the cell may succeed without running all its statements: by
// os.Exit(0), by recovering from a panic, or by goto.
func (rc *resolvedCell) canSkipStatements() bool {
	const exit = "Exit"
	body := &ast.BlockStmt{List: rc.stmts}
	canSkip := gosrc.Mentions(body)[exit]
	ast.Inspect(body, func(n ast.Node) bool {
		branch, isBranch := n.(*ast.BranchStmt)
		if isNode[*ast.DeferStmt](n) || (isBranch && branch.Tok == token.GOTO) {
			canSkip = true
		}
		return !isNode[*ast.FuncLit](n)
	})
	if canSkip {
		return true
	}
	// A function of an imported namespace, or of this one, may call os.Exit too.
	importsNamespaces := len(rc.after.Aliases(nil)) > 0
	return importsNamespaces || slices.ContainsFunc(rc.after.Decls, func(d *Decl) bool { return d.mentioned[exit] })
}

// callableBefore returns the declarations whose code can run before the declaration of r.
func (rc *resolvedCell) callableBefore(r *Redeclared) map[*Decl]bool {
	early := &ast.BlockStmt{List: rc.stmts[:rc.declarationEnd(r.Name)]}
	mayCall := false
	for n := range ast.Preorder(early) {
		mayCall = mayCall || isNode[*ast.CallExpr](n) || isNode[*ast.RangeStmt](n) // may range over a function
	}
	if !mayCall {
		return nil
	}
	names := gosrc.Mentions(early)
	for _, n := range rc.alsoTouched { // they include the code of functions in variables
		names[n] = true
	}
	for _, other := range rc.redeclared { // the methods of an old variable
		if names[other.Old.Name] || names[capturedPrefix+other.Name] {
			maps.Copy(names, gosrc.Mentions(rc.before.varType(other.Name)))
			names[other.Name] = true
		}
	}
	return rc.after.reachableFrom(names).decls
}

// redirectFuncs lets the functions that can run before the declaration of a variable use it through
// a pointer, and adds these pointers to vars. Functions are checked against the new variable, so
// they cannot use an old one of another type.
func (rc *resolvedCell) redirectFuncs(vars map[string]string) error {
	callable := map[string]map[*Decl]bool{} // by variable: what can run before its declaration
	anyCallable := map[*Decl]bool{}
	for _, r := range rc.redeclared {
		if rc.keepsType(r) {
			callable[r.Name] = rc.callableBefore(r)
			maps.Copy(anyCallable, callable[r.Name])
		}
	}
	uses := rc.usesInBodies(rc.after, func(d *Decl) bool { return anyCallable[d] })
	needsPointer := map[string]bool{}
	rc.kept, rc.added = slices.Clone(rc.kept), slices.Clone(rc.added)
	for _, decls := range [][]*Decl{rc.kept, rc.added} {
		for i, d := range decls {
			earlyUses := slices.DeleteFunc(uses[d], func(id *ast.Ident) bool { return !callable[id.Name][d] })
			if len(earlyUses) == 0 {
				continue
			}
			for _, id := range earlyUses {
				needsPointer[id.Name] = true
			}
			rewritten := *d
			rewritten.Source = throughPointers(d.Source, d.bodyOrigin(), earlyUses, currentPrefix)
			var err error
			if decls[i], err = rc.compiler.parseDecl(rewritten); err != nil {
				return err
			}
		}
	}
	// Each pointer leads to the old variable at first, and to the new one after the declaration.
	for _, r := range rc.redeclared {
		if pointer := currentPrefix + r.Name; needsPointer[r.Name] {
			r.Used, rc.redirected = true, true
			vars[pointer] = "*" + r.Old.Expr
			rc.assignAfterDeclaration(r, pointer, "&"+r.Name)
			rc.stmts = slices.Insert(rc.stmts, 0, newAssignment(pointer, token.ASSIGN, "&"+r.Old.Name, rc.topVarIdents[r.Name].Pos()))
		}
	}
	return nil
}

// finishRedeclared adds the redeclared variables to an emitted unit, and takes the variables of the
// unit out of its namespace.
func (cc *checkedCell) finishRedeclared(u *Unit) {
	if len(cc.redeclared) == 0 {
		return
	}
	for _, r := range cc.redeclared {
		r.Old.Type = cc.pkg.Scope().Lookup(r.Old.Name).Type()
		u.Redeclared = append(u.Redeclared, *r)
		if r.Used { // Overwritten lists only variables whose old values the cell cannot read
			u.Overwritten = slices.DeleteFunc(u.Overwritten, func(n string) bool { return n == r.Name })
		}
	}
	u.Env, u.Recaptured = cc.remaining, cc.recaptured
	u.Vars = slices.DeleteFunc(u.Vars, func(v Var) bool { return strings.HasPrefix(v.Name, Reserved) })
	u.FinalValues = slices.DeleteFunc(u.FinalValues, func(v FinalValue) bool { return strings.HasPrefix(v.Name, Reserved) })
}
