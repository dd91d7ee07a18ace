package gobuild

import (
	"context"
	"errors"

	"farm/internal/base/text/jsonfit"
	"farm/internal/tables/records"
)

// CheckFoldFits checks that the parameters of a fold can take the results of the called function,
// see records.CheckFold. Both are functions of the package. If the type of either is unknown, it
// leaves the error to other checks.
func (p *Package) CheckFoldFits(ctx context.Context, call, fold string) error {
	callSig, _ := p.Signature(ctx, call)
	foldSig, _ := p.declaredSignature(ctx, fold)
	if callSig == nil || foldSig == nil {
		return ctx.Err()
	}
	if jsonfit.TakesContext(foldSig) {
		return errors.New("a fold runs as a cell, which gets no context.Context: remove that parameter")
	}
	return records.CheckFold(callSig, foldSig)
}
