// Package more contains native packages that cells cannot import, such as os and reflect. Only the
// command that measures whole programs on the VM may use it. It is not meant for users.
package more

import "farm/internal/engine/vm/stdlib"

// Table returns the packages.
func Table() stdlib.Table { return table }
