package gobuild

import "context"

type loadedKey struct{}

// WithLoaded returns a context with which tasks.Client.Build compiles p, and does not load its
// folder again.
func WithLoaded(ctx context.Context, p *Package) context.Context {
	return context.WithValue(ctx, loadedKey{}, p)
}

// Loaded returns the package from WithLoaded, or nil.
func Loaded(ctx context.Context) *Package {
	p, _ := ctx.Value(loadedKey{}).(*Package)
	return p
}
