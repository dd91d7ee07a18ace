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
	a.withLockAndRecover(func() { code = a.rasterize(ctx, code) })
	return code
}

func (a *Assistant) rasterize(ctx context.Context, code string) string {
	if !withinLimits(code) {
		return code
	}
	// Parse first: a cell without a final expression needs neither the farm nor the type checker.
	parsed := &draft{fset: token.NewFileSet()}
	parsed.parseCell(code, noCursor, noCursor)
	if _, value := parsed.finalExpression(); value == nil || !a.refresh(ctx) {
		return code
	}
	d := a.checkDraft(ctx, code, noCursor, noCursor)
	last, value := d.finalExpression()
	if !computesPixels(d.info.Types[value]) {
		return code
	}
	// The type checker always reports the unused value, at the beginning of the expression. An
	// error inside the expression is real, and its message must refer to the user's unchanged text.
	isInsideValue := func(pos token.Pos) bool { return value.Pos() < pos && pos < value.End() }
	if slices.ContainsFunc(d.errorPositions, isInsideValue) {
		return code
	}
	return code[:last.start] + present.Raster(last.source, types.IsInterface(d.info.TypeOf(value))) + code[last.end:]
}

// finalExpression returns the last statement of the cell and its piece, or nil if that statement is
// not an expression.
func (d *draft) finalExpression() (*piece, ast.Expr) {
	for _, p := range slices.Backward(d.pieces) {
		if len(p.stmts) == 0 { // an import or a declaration
			continue
		}
		if s, ok := p.stmts[0].(*ast.ExprStmt); ok { // a piece has at most one statement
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
	// The JSON of the concrete types of package image has the pixels.
	named, isNamed := types.Unalias(pointee(v.Type)).(*types.Named)
	if isNamed && !types.IsInterface(named) && named.Obj().Pkg().Path() == "image" {
		return false
	}
	methods := types.NewMethodSet(v.Type)
	// These are the methods of image.Image, with their result types.
	imageMethods := map[string]string{"At": "image/color.Color", "Bounds": "image.Rectangle", "ColorModel": "image/color.Model"}
	for name, result := range imageMethods {
		method := methods.Lookup(nil, name)
		if method == nil {
			return false
		}
		results := method.Obj().(*types.Func).Signature().Results()
		if results.Len() != 1 || types.Unalias(results.At(0).Type()).String() != result {
			return false
		}
		// A struct that embeds a rectangle has these methods by accident.
		if owner := receiverOf(method.Obj()); name == "At" && owner != nil && owner.String() == "image.Rectangle" {
			return false
		}
	}
	return true
}
