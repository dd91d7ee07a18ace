package cell

import (
	"errors"

	"farm/internal/engine/internal/lower"
)

// emitSource adds the source for yaegi to the unit. Package lower writes that source, and rewrites
// or refuses the code that yaegi would execute wrongly.
func (cc *checkedCell) emitSource(u *Unit) error {
	decls := make([]*lower.Decl, len(cc.after.Decls))
	for i, d := range cc.after.Decls {
		decls[i] = &lower.Decl{Key: d.Key, Names: d.names, Source: d.Source, Node: cc.checkedNode(d),
			Reached: cc.reachable.decls[d], Rewrite: cc.nodesToLower[d] != nil}
	}
	rewritten, err := lower.Rewrite(lower.Cell{
		Number: u.Number, Func: u.Func, GeneratedFile: GeneratedDir + "/" + BaseFile,
		Imports: cc.after.Imports, Decls: decls, VarTypes: cc.after.Vars, Cache: cc.after.lowered,
		Stmts: cc.cellFunc, RunOnce: cc.runOnce, Trailing: cc.finalExpr, Program: cc.program != nil,
		Vars: lowerVars(u.Vars), Out: lowerVars(u.Out),
		Fset: cc.compiler.fset, NoPos: cc.compiler.generatedPos, File: cc.file, Pkg: cc.pkg, Info: cc.info, Check: cc.compiler.typecheck,
	})
	if refused, ok := errors.AsType[*lower.RefusedError](err); ok {
		return &NotAllowedError{What: refused.What, Why: refused.Why, Pos: cc.compiler.positionText(refused.Pos)}
	} else if err != nil {
		return err
	}
	u.Code, u.Tagged = rewritten.Code, rewritten.Tagged
	for _, d := range rewritten.Defs {
		u.Defs = append(u.Defs, Def{Key: d.Key, Hash: d.Hash, ImportPath: d.ImportPath, Code: d.Code})
	}
	// If the cell redefines nothing, the rewritten code is also valid for the namespace before the
	// cell, so cache it there too.
	if !cc.redefines() {
		for _, d := range cc.before.Decls {
			if code := cc.after.lowered[d.Key]; code != nil {
				cc.before.lowered[d.Key] = code
			}
		}
	}
	return nil
}

func lowerVars(vars []Var) (out []lower.Var) {
	for _, v := range vars {
		out = append(out, lower.Var(v))
	}
	return out
}
