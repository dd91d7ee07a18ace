package cell

import (
	"errors"

	"farm/internal/engine/internal/lower"
)

// emitSource adds the source for yaegi to the unit.
func (cc *checkedCell) emitSource(u *Unit) error {
	decls := make([]*lower.Decl, len(cc.after.Decls))
	for i, d := range cc.after.Decls {
		decls[i] = &lower.Decl{Key: d.Key, Names: d.names, Source: d.Source, Node: cc.checkedNode(d),
			Reached: cc.reachable.decls[d], Rewrite: cc.nodesToLower[d] != nil}
	}
	out, err := lower.Rewrite(lower.Cell{
		Number: u.Number, Func: u.Func, GeneratedFile: GeneratedDir + "/" + BaseFile,
		Imports: cc.after.Imports, Decls: decls, VarTypes: cc.after.Vars, Cache: cc.after.lowered,
		Stmts: cc.cellFunc, RunOnce: cc.runOnce, Trailing: cc.trailing, Program: cc.program != nil,
		Vars: lowerVars(u.Vars), Out: lowerVars(u.Out),
		Fset: cc.c.fset, NoPos: cc.c.noPos, File: cc.file, Pkg: cc.pkg, Info: cc.info, Check: cc.c.typecheck,
	})
	if r, ok := errors.AsType[*lower.RefusedError](err); ok {
		return &NotAllowedError{What: r.What, Why: r.Why, Pos: cc.c.positionText(r.Pos)}
	} else if err != nil {
		return err
	}
	u.Code, u.Tagged = out.Code, out.Tagged
	for _, d := range out.Defs {
		u.Defs = append(u.Defs, Def{Key: d.Key, Hash: d.Hash, ImportPath: d.ImportPath, Code: d.Code})
	}
	if !cc.redefines() {
		for _, d := range cc.before.Decls {
			if code := cc.after.lowered[d.Key]; code != nil {
				cc.before.lowered[d.Key] = code // both namespaces contain the same declaration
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
