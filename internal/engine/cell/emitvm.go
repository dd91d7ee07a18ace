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
	fn.Name = &ast.Ident{Name: u.Func, NamePos: cc.c.noPos}
	fn.Body = &ast.BlockStmt{List: assignTreeResult(cc.cellFunc.Body.List, u.Out), Lbrace: cc.c.noPos, Rbrace: cc.c.noPos}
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
// again. The mark is an entry in Env.lowered, which for the vm has no code.
func (cc *checkedCell) markChecked() {
	same := !cc.redefines()
	for _, d := range cc.after.Decls {
		if cc.bodyChecked(d) && !cc.after.mentionsImportedNamespace(d) {
			cc.after.lowered[d.Key] = &lower.Code{}
		}
		// If the cell redefines nothing, the check also holds for the namespace before the cell.
		if same && cc.after.lowered[d.Key] != nil && cc.before.Find(d.names[0]) == d {
			cc.before.lowered[d.Key] = cc.after.lowered[d.Key]
		}
	}
}

// assignTreeResult replaces the last statement by an assignment to the result variables.
func assignTreeResult(list []ast.Stmt, results []Var) []ast.Stmt {
	if len(results) == 0 || len(list) == 0 {
		return list
	}
	value := gosrc.ValueOf(list[len(list)-1])
	var out []ast.Expr
	for _, v := range results {
		out = append(out, &ast.Ident{Name: v.Name, NamePos: value.Pos()})
	}
	return append(slices.Clone(list[:len(list)-1]), &ast.AssignStmt{Lhs: out, Tok: token.ASSIGN, TokPos: value.Pos(), Rhs: []ast.Expr{value}})
}

// usedImports returns the imports whose local names are in the given set, with their paths. An
// imported namespace gets a path that ends with its alias, so that the compiled code does not
// depend on the name of that namespace.
func (cc *checkedCell) usedImports(names map[string]bool) map[string]string {
	out := map[string]string{}
	for n := range names {
		if p := cmp.Or(cc.after.Imports[n], cc.resultImports[n]); isNamespacePath(p) {
			out[n] = nsimport.Prefix + n
		} else if p != "" {
			out[n] = p
		}
	}
	return out
}

// treeDefs lists the definitions that the unit needs, with their syntax trees.
func (cc *checkedCell) treeDefs(vars []Var) []Def {
	var out []Def
	for _, d := range cc.after.Decls {
		if !cc.reachable.decls[d] || d.Kind == KindMethod { // a method comes with its type
			continue
		}
		def := Def{Key: d.Key, Names: d.names, Trees: []ast.Decl{d.node}, Imports: cc.usedImports(d.mentioned)}
		def.Declares = slices.Clone(d.names)
		parts := []string{d.Kind.String(), d.Source}
		if d.Kind == KindType {
			for _, n := range d.names {
				for _, m := range cc.after.methods[n] {
					def.Trees, def.Declares = append(def.Trees, m.node), append(def.Declares, m.Key)
					parts = append(parts, m.Source)
					maps.Copy(def.Imports, cc.usedImports(m.mentioned))
				}
			}
		}
		def.Hash = gosrc.HashOf(append(parts, importHashParts(def.Imports)...)...)
		out = append(out, def)
	}
	for _, v := range vars {
		out = append(out, cc.varTreeDef(v))
	}
	return out
}

// importHashParts returns the names and paths of imports in a fixed order, as input for a hash.
func importHashParts(uses map[string]string) []string {
	var out []string
	for _, n := range slices.Sorted(maps.Keys(uses)) {
		out = append(out, n, uses[n])
	}
	return out
}

func (cc *checkedCell) varTreeDef(v Var) Def {
	var t ast.Expr
	if _, ok := cc.after.Vars[v.Name]; ok {
		t = cc.after.varType(v.Name)
	} else {
		t = gosrc.MustParseExpr(v.Expr, cc.c.noPos) // a variable of the unit, such as a result
	}
	spec := &ast.ValueSpec{Names: []*ast.Ident{{Name: v.Name, NamePos: cc.c.noPos}}, Type: t}
	uses := cc.usedImports(gosrc.Mentions(t))
	return Def{
		Key: v.Name, Names: []string{v.Name}, Imports: uses,
		Hash:  gosrc.HashOf(append([]string{"var", v.Expr}, importHashParts(uses)...)...),
		Trees: []ast.Decl{&ast.GenDecl{Tok: token.VAR, TokPos: cc.c.noPos, Specs: []ast.Spec{spec}}},
	}
}

// File returns the definitions and the unit's functions as one file for the vm.
func (c *Compiler) File(u *Unit, defs []Def) *ast.File {
	uses := maps.Clone(u.Imports)
	var decls []ast.Decl
	for _, d := range defs {
		maps.Copy(uses, d.Imports)
		decls = append(decls, d.Trees...)
	}
	return gosrc.File(uses, append(decls, u.Trees...), c.noPos)
}
