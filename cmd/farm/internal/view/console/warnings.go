package console

import (
	"context"

	"farm/internal/work/warning"
)

// WithWarnings returns a context whose requests write their warnings to standard error.
func (s *Streams) WithWarnings(ctx context.Context) context.Context {
	return warning.To(ctx, func(text string) { s.Message("%s", text) })
}
