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
	callSig, _ := p.Signature(ctx, call)
	foldSig, _ := p.declaredSignature(ctx, fold)
	if callSig == nil || foldSig == nil {
		return "", ctx.Err()
	}
	if jsonfit.TakesContext(foldSig) {
		return "", fmt.Errorf("the fold %s runs as a cell, which gets no context.Context: remove that parameter", fold)
	}
	return jsonfit.CheckFold(jsonfit.Function{Name: call, Signature: callSig}, jsonfit.Function{Name: fold, Signature: foldSig})
}
