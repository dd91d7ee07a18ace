package gobuild

import (
	"context"

	"farm/internal/work/jsonfit"
)

// CheckFoldFits is jsonfit.CheckFold for two functions of the package. Other checks report a function whose type is unknown.
func (p *Package) CheckFoldFits(ctx context.Context, call, fold string) (warning string, err error) {
	results, _ := p.Signature(ctx, call)
	parameters, _ := p.Signature(ctx, fold)
	if results == nil || parameters == nil {
		return "", ctx.Err()
	}
	return jsonfit.CheckFold(jsonfit.Function{Name: call, Signature: results}, jsonfit.Function{Name: fold, Signature: parameters})
}
