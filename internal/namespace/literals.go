package namespace

import (
	"slices"
	"strings"

	"farm/internal/engine/cell"
	"farm/internal/namespace/internal/item"
)

// A variable can hold a closure. The namespace then stores the source of its function literal as a
// declaration, whose name begins with cell.LiteralPrefix, and the variable's item lists that name.
// Such a declaration is garbage once no variable lists it.

// UnusedLiterals returns the keys of the function literals that no variable holds after the
// delta, sorted. The caller should add them to the delta, so that the items of a namespace depend
// only on its contents and not on its history. It returns ErrCorrupt for malformed items.
func UnusedLiterals(items Items, delta Delta) ([]string, error) {
	removed := map[string]bool{}
	for _, key := range delta.Delete {
		removed[key] = true
	}
	// forEachAfterDelta calls f for the items with a prefix, as they are after the delta.
	forEachAfterDelta := func(prefix string, f func(key string, b []byte) error) error {
		for key, b := range items {
			if _, isReplaced := delta.Put[key]; !isReplaced && !removed[key] && strings.HasPrefix(key, prefix) {
				if err := f(key, b); err != nil {
					return err
				}
			}
		}
		for key, b := range delta.Put {
			if strings.HasPrefix(key, prefix) {
				if err := f(key, b); err != nil {
					return err
				}
			}
		}
		return nil
	}
	// Collect all literals, and then drop the literals that a variable holds.
	unused := map[string]bool{}
	_ = forEachAfterDelta(item.DeclPrefix+cell.LiteralPrefix, func(key string, _ []byte) error { // this callback returns no error
		unused[key] = true
		return nil
	})
	if len(unused) == 0 {
		return nil, nil
	}
	err := forEachAfterDelta(item.VarPrefix, func(key string, b []byte) error {
		if !item.HoldsFuncs(b) {
			return nil
		}
		v, err := item.ParseVar(key, b)
		for _, f := range v.Funcs {
			delete(unused, item.DeclPrefix+f)
		}
		return err
	})
	out := make([]string, 0, len(unused))
	for key := range unused {
		out = append(out, key)
	}
	slices.Sort(out)
	return out, err
}

// deleteUnusedLiterals extends a delta: it also deletes the function literals that no variable
// holds after the delta.
func deleteUnusedLiterals(items Items, d Delta) (Delta, error) {
	unused, err := UnusedLiterals(items, d)
	if err != nil {
		return Delta{}, err
	}
	d.Delete = append(d.Delete, unused...)
	slices.Sort(d.Delete)
	return d, nil
}

// literalReferrers returns the variables that hold a function literal, sorted. It ignores the items
// with the removed keys.
func literalReferrers(items Items, literal string, removed map[string]bool) (out []string, err error) {
	for key, b := range items {
		if removed[key] || !strings.HasPrefix(key, item.VarPrefix) || !item.HoldsFuncs(b) {
			continue
		}
		v, err := item.ParseVar(key, b)
		if err != nil {
			return nil, err
		}
		if slices.Contains(v.Funcs, literal) {
			out = append(out, key[len(item.VarPrefix):])
		}
	}
	slices.Sort(out)
	return out, nil
}
