//go:build nogonum

package gonum

import "farm/internal/engine/vm/stdlib"

// Packages returns no packages, because the binary is built without gonum.
func Packages() stdlib.Table { return nil }
