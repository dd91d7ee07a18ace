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
// use the library: a task with such code can end without a result, and then runs again. With
// forCheckpoints, farm.SaveCheckpoint counts too. imports has the paths that the namespace has
// imported, by their aliases.
func NeedsStores(cell string, imports map[string]string, declarations iter.Seq[string], forCheckpoints bool) bool {
	calls := []string{waitFunction}
	if forCheckpoints {
		calls = append(calls, checkpointCall)
	}
	all := map[string]string{}
	maps.Copy(all, imports)
	eachImport(cell, func(alias, imported string, _ int) {
		if alias == "" {
			alias = path.Base(imported)
		}
		all[alias] = imported
	})
	hasNamespace := false
	for _, imported := range all {
		// The library's methods can wait, and a call of a method does not name its package.
		if imported == Library {
			return true
		}
		hasNamespace = hasNamespace || strings.HasPrefix(imported, Prefix)
	}
	needs := func(src string) bool {
		mayNeed := hasNamespace || slices.ContainsFunc(calls, func(call string) bool { return strings.Contains(src, call) })
		return mayNeed && selects(src, all, calls)
	}
	for src := range declarations {
		if needs(src) {
			return true
		}
	}
	return needs(cell)
}

// selects reports whether a source names one of the calls of package farm, or anything in an
// imported namespace.
func selects(src string, imports map[string]string, calls []string) bool {
	for t := newTokens(src); t.next(); {
		if t.older.kind != token.IDENT || t.last.kind != token.PERIOD {
			continue
		}
		imported := imports[t.older.text]
		isCall := imported == farmPackage && slices.Contains(calls, t.now.text)
		if isCall || strings.HasPrefix(imported, Prefix) {
			return true
		}
	}
	return false
}
