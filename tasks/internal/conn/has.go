package conn

import (
	"context"

	"farm/internal/work/feature"
)

// Has reports whether the farm has a feature. Only package cargo still asks.
func (c *Conn) Has(_ context.Context, f feature.Feature) (bool, error) { return f.In(feature.Floor), nil }
