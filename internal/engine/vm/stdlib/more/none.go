//go:build !(linux && amd64)

package more

import "farm/internal/engine/vm/stdlib"

// table is empty on other systems than linux/amd64, because package syscall differs between
// systems.
var table map[string]stdlib.Package
