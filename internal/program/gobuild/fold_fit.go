package gobuild

import (
	"context"
	"fmt"

	"farm/internal/base/text/jsonfit"
)

// CheckFoldFits checks that the parameters of a fold can take the results of the called function,
// see jsonfit.CheckFold. Both are functions of the package. If the type of either is unknown, it
// leaves the error to other checks.
func (p *Package) CheckFoldFits(ctx context.Context, call, fold string) (warning string, err error) {
	results, _ := p.Signature(ctx, call)
	parameters, _ := p.declaredSignature(ctx, fold)
	if results == nil || parameters == nil {
		return "", ctx.Err()
	}
	if jsonfit.TakesContext(parameters) {
		return "", fmt.Errorf("the fold %s runs as a cell, which gets no context.Context: remove that parameter", fold)
	}
	return jsonfit.CheckFold(jsonfit.Function{Name: call, Signature: results}, jsonfit.Function{Name: fold, Signature: parameters})
}
