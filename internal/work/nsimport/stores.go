package nsimport

import (
	"go/token"
	"iter"
	"maps"
	"path"
	"slices"
	"strings"
)

// checkpointCall is the function of package farm that saves a checkpoint.
const checkpointCall = "SaveCheckpoint"

// NeedsStores reports whether a loop with this cell must store its state after each round. That is
// so if the cell, or a declaration of its namespace, names farm.Wait or another namespace, or can
// use package coord (the library): a task with such code can end without a result, and then runs
// again. With forCheckpoints, farm.SaveCheckpoint counts too. imports has the paths that the
// namespace has imported, by their aliases.
func NeedsStores(cell string, imports map[string]string, declarations iter.Seq[string], forCheckpoints bool) bool {
	calls := []string{waitFunction}
	if forCheckpoints {
		calls = append(calls, checkpointCall)
	}
	allImports := map[string]string{}
	maps.Copy(allImports, imports)
	eachImport(cell, func(alias, imported string, _ int) {
		if alias == "" {
			alias = path.Base(imported)
		}
		allImports[alias] = imported
	})
	hasNamespace := false
	for _, imported := range allImports {
		// The library's methods can wait, and a call of a method does not name its package.
		if imported == Library {
			return true
		}
		hasNamespace = hasNamespace || strings.HasPrefix(imported, Prefix)
	}
	needsStores := func(src string) bool {
		// The search in the text saves the scan of most sources.
		mayNeed := hasNamespace || slices.ContainsFunc(calls, func(call string) bool { return strings.Contains(src, call) })
		return mayNeed && namesCallOrNamespace(src, allImports, calls)
	}
	for src := range declarations {
		if needsStores(src) {
			return true
		}
	}
	return needsStores(cell)
}

// namesCallOrNamespace reports whether a source names one of the calls of package farm, or anything
// in an imported namespace.
func namesCallOrNamespace(src string, imports map[string]string, calls []string) bool {
	for t := newTokens(src); t.next(); {
		if t.beforePrevious.kind != token.IDENT || t.previous.kind != token.PERIOD {
			continue
		}
		imported := imports[t.beforePrevious.text]
		isCall := imported == farmPackage && slices.Contains(calls, t.current.text)
		if isCall || strings.HasPrefix(imported, Prefix) {
			return true
		}
	}
	return false
}
