//go:build nogonum

package gonum

import "farm/internal/engine/vm/stdlib"

// table is empty, because the binary is built without gonum.
var table map[string]stdlib.Package
