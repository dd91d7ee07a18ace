package nsimport

import (
	"go/token"
	"iter"
	"maps"
	"path"
	"strings"
)

// CanWait reports whether a cell, or a declaration of its namespace, names farm.Wait or another namespace,
// or can use the library. A task with such code can end without a result, and then runs again.
// imports has the paths that the namespace has imported, by their aliases.
func CanWait(cell string, imports map[string]string, declarations iter.Seq[string]) bool {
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
		if imported == Library { // the methods of its types wait, and a call of these does not name it
			return true
		}
		hasNamespace = hasNamespace || strings.HasPrefix(imported, Prefix)
	}
	waits := func(src string) bool {
		mayWait := hasNamespace || strings.Contains(src, waitCall[1])
		return mayWait && selectsWaiting(src, all)
	}
	for src := range declarations {
		if waits(src) {
			return true
		}
	}
	return waits(cell)
}

// selectsWaiting reports whether a source has farm.Wait, or selects a name in an imported namespace.
func selectsWaiting(src string, imports map[string]string) bool {
	for t := newTokens(src); t.next(); {
		if t.older.kind != token.IDENT || t.last.kind != token.PERIOD {
			continue
		}
		imported := imports[t.older.text]
		isWait := imported == waitCall[0] && t.now.text == waitCall[1]
		if isWait || strings.HasPrefix(imported, Prefix) {
			return true
		}
	}
	return false
}
