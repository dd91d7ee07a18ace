package cell

import (
	"cmp"
	"go/ast"
	"go/token"
	"maps"
	"slices"

	"farm/internal/engine/internal/gosrc"
	"farm/internal/engine/internal/lower"
	"farm/internal/work/nsimport"
)

// emitTrees adds the syntax trees for the vm to the unit.
func (cc *checkedCell) emitTrees(u *Unit) {
	u.Program = cc.program != nil
	fn := *cc.cellFunc
	fn.Name = &ast.Ident{Name: u.Func, NamePos: cc.compiler.generatedPos}
	fn.Body = &ast.BlockStmt{List: assignTreeResult(cc.cellFunc.Body.List, u.Out), Lbrace: cc.compiler.generatedPos, Rbrace: cc.compiler.generatedPos}
	u.Trees = []ast.Decl{&fn}
	for _, d := range cc.runOnce { // main and init of a whole program
		u.Trees = append(u.Trees, d)
	}
	u.Imports = map[string]string{}
	for _, d := range u.Trees {
		maps.Copy(u.Imports, cc.usedImports(gosrc.Mentions(d)))
	}
	u.Defs = cc.treeDefs(slices.Concat(u.Vars, u.Out))
	u.Literals = cc.findLiterals()
	u.GuestMembers = cc.importedMembers()
	cc.markChecked()
}

// markChecked records which declarations have been checked, so that later cells need not check them
// again. The mark is an empty entry in Env.lowered, which for yaegi has rewritten code.
// A declaration that uses an imported namespace gets no mark, because that namespace can change.
func (cc *checkedCell) markChecked() {
	redefinesNothing := !cc.redefines()
	for _, d := range cc.after.Decls {
		if cc.bodyChecked(d) && !cc.after.mentionsImportedNamespace(d) {
			cc.after.lowered[d.Key] = &lower.Code{}
		}
		// If the cell redefines nothing, the check also holds for the namespace before the cell.
		if redefinesNothing && cc.after.lowered[d.Key] != nil && cc.before.Find(d.names[0]) == d {
			cc.before.lowered[d.Key] = cc.after.lowered[d.Key]
		}
	}
}

// assignTreeResult replaces the last statement by an assignment to the result variables.
func assignTreeResult(stmts []ast.Stmt, results []Var) []ast.Stmt {
	if len(results) == 0 || len(stmts) == 0 {
		return stmts
	}
	value := gosrc.ValueOf(stmts[len(stmts)-1])
	var lhs []ast.Expr
	for _, v := range results {
		lhs = append(lhs, &ast.Ident{Name: v.Name, NamePos: value.Pos()})
	}
	return append(slices.Clone(stmts[:len(stmts)-1]), &ast.AssignStmt{Lhs: lhs, Tok: token.ASSIGN, TokPos: value.Pos(), Rhs: []ast.Expr{value}})
}

// usedImports returns the imports whose local names are in the given set, with their paths. An
// imported namespace gets a path that ends with its alias, so that the compiled code does not
// depend on the name of that namespace.
func (cc *checkedCell) usedImports(names map[string]bool) map[string]string {
	imports := map[string]string{}
	for name := range names {
		if path := cmp.Or(cc.after.Imports[name], cc.resultImports[name]); isNamespacePath(path) {
			imports[name] = nsimport.Prefix + name
		} else if path != "" {
			imports[name] = path
		}
	}
	return imports
}

// treeDefs lists the definitions that the unit needs, with their syntax trees.
func (cc *checkedCell) treeDefs(vars []Var) []Def {
	var defs []Def
	for _, d := range cc.after.Decls {
		if !cc.reachable.decls[d] || d.Kind == KindMethod { // a method comes with its type
			continue
		}
		def := Def{Key: d.Key, Names: d.names, Trees: []ast.Decl{d.node}, Imports: cc.usedImports(d.mentioned)}
		def.Declares = slices.Clone(d.names)
		hashParts := []string{d.Kind.String(), d.Source}
		if d.Kind == KindType {
			for _, name := range d.names {
				for _, method := range cc.after.methods[name] {
					def.Trees = append(def.Trees, method.node)
					def.Declares = append(def.Declares, method.Key)
					hashParts = append(hashParts, method.Source)
					maps.Copy(def.Imports, cc.usedImports(method.mentioned))
				}
			}
		}
		def.Hash = gosrc.HashOf(append(hashParts, importHashParts(def.Imports)...)...)
		defs = append(defs, def)
	}
	for _, v := range vars {
		defs = append(defs, cc.varTreeDef(v))
	}
	return defs
}

// importHashParts returns the names and paths of imports in a fixed order, as input for a hash.
func importHashParts(imports map[string]string) []string {
	var out []string
	for _, n := range slices.Sorted(maps.Keys(imports)) {
		out = append(out, n, imports[n])
	}
	return out
}

// varTreeDef returns the definition of a variable, with the syntax tree of "var name type".
func (cc *checkedCell) varTreeDef(v Var) Def {
	var t ast.Expr
	if _, ok := cc.after.Vars[v.Name]; ok {
		t = cc.after.varType(v.Name)
	} else {
		t = gosrc.MustParseExpr(v.Expr, cc.compiler.generatedPos) // a variable of the unit, such as a result
	}
	spec := &ast.ValueSpec{Names: []*ast.Ident{{Name: v.Name, NamePos: cc.compiler.generatedPos}}, Type: t}
	imports := cc.usedImports(gosrc.Mentions(t))
	return Def{
		Key: v.Name, Names: []string{v.Name}, Imports: imports,
		Hash:  gosrc.HashOf(append([]string{"var", v.Expr}, importHashParts(imports)...)...),
		Trees: []ast.Decl{&ast.GenDecl{Tok: token.VAR, TokPos: cc.compiler.generatedPos, Specs: []ast.Spec{spec}}},
	}
}

// File returns the definitions and the unit's functions as one file for the vm.
func (c *Compiler) File(u *Unit, defs []Def) *ast.File {
	imports := maps.Clone(u.Imports)
	var decls []ast.Decl
	for _, d := range defs {
		maps.Copy(imports, d.Imports)
		decls = append(decls, d.Trees...)
	}
	return gosrc.File(imports, append(decls, u.Trees...), c.generatedPos)
}
