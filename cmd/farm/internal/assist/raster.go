package assist

import (
	"context"
	"go/ast"
	"go/token"
	"go/types"
	"slices"

	"farm/internal/base/text/present"
)

// Rasterize rewrites a cell so that [present.Render] can show its value as a picture. That is
// necessary if the last expression is an image.Image whose JSON lacks the pixels or the type: an
// image type that a cell declares, or an interface. Rasterize returns other cells as they are. All
// lines keep their numbers.
func (a *Assistant) Rasterize(ctx context.Context, code string) string {
	a.guarded(func() { code = a.rasterize(ctx, code) })
	return code
}

func (a *Assistant) rasterize(ctx context.Context, code string) string {
	if !withinLimits(code) {
		return code
	}
	syntax := &draft{fset: token.NewFileSet()}
	syntax.parseCell(code, noCursor, noCursor)
	if _, value := syntax.result(); value == nil || !a.refresh(ctx) {
		return code
	}
	d := a.check(ctx, code, noCursor, noCursor)
	p, value := d.result()
	// The type checker always reports the unused value, at the beginning of the expression. An
	// error inside the expression is real, and its message must refer to the user's unchanged text.
	if !computesPixels(d.info.Types[value]) || slices.ContainsFunc(d.errors, func(pos token.Pos) bool { return value.Pos() < pos && pos < value.End() }) {
		return code
	}
	return code[:p.start] + present.Raster(p.source, types.IsInterface(d.info.TypeOf(value))) + code[p.end:]
}

// result returns the last statement of the cell if it is an expression.
func (d *draft) result() (*piece, ast.Expr) {
	for _, p := range slices.Backward(d.pieces) {
		if len(p.stmts) == 0 {
			continue
		}
		if s, ok := p.stmts[0].(*ast.ExprStmt); ok {
			return p, s.X
		}
		break
	}
	return nil, nil
}

// computesPixels reports whether a value is an image that only its methods describe.
func computesPixels(v types.TypeAndValue) bool {
	if !v.IsValue() {
		return false
	}
	if named, ok := types.Unalias(pointee(v.Type)).(*types.Named); ok && !types.IsInterface(named) && named.Obj().Pkg().Path() == "image" {
		return false
	}
	methods := types.NewMethodSet(v.Type)
	for name, result := range map[string]string{"At": "image/color.Color", "Bounds": "image.Rectangle", "ColorModel": "image/color.Model"} {
		m := methods.Lookup(nil, name)
		if m == nil {
			return false
		}
		results := m.Obj().(*types.Func).Signature().Results()
		if results.Len() != 1 || types.Unalias(results.At(0).Type()).String() != result {
			return false
		}
		// A struct that embeds a rectangle has these methods by accident.
		if owner := receiverOf(m.Obj()); name == "At" && owner != nil && owner.String() == "image.Rectangle" {
			return false
		}
	}
	return true
}
