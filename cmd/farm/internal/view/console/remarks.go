package console

import (
	"context"

	"farm/internal/work/warning"
)

// WithRemarks returns a context whose requests write their remarks to standard error.
func (s *Streams) WithRemarks(ctx context.Context) context.Context {
	return warning.To(ctx, func(text string) { s.Message("%s", text) })
}
