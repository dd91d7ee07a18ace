package namespace

import (
	"strings"

	"farm/internal/namespace/internal/item"
	"farm/internal/work/nsimport"
)

// NeedsStores reports whether a loop with the cell src must commit its changes to the farm in every
// round, instead of keeping them on its worker for several rounds. That is so if the cell, or a
// message to the namespace, could end with ErrWait or a *MissingImportsError, because its task then
// runs again. If forCheckpoints is set, code that could save a checkpoint counts too.
//
// NeedsStores reads only the tokens of the code. It skips damaged items, for which each run fails.
func NeedsStores(items Items, src string, forCheckpoints bool) bool {
	imports := map[string]string{}
	for key, b := range items {
		if alias, isImport := strings.CutPrefix(key, item.ImportPrefix); isImport {
			imports[alias], _ = item.ParseImport(key, b)
		}
	}
	declarations := func(yield func(string) bool) {
		for key, b := range items {
			if !strings.HasPrefix(key, item.DeclPrefix) {
				continue
			}
			if d, err := item.ParseDecl(key, b); err == nil && !yield(d.Source) {
				return
			}
		}
	}
	return nsimport.NeedsStores(src, imports, declarations, forCheckpoints)
}
