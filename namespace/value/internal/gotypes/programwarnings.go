package gotypes

import (
	"maps"
	"reflect"
	"slices"
	"sync"

	"farm/namespace/value/internal/codec"
)

// TakeWarnings returns the new suspicions that a stored value could behave differently in another process. It returns each text once.
func (r *Receiver) TakeWarnings() (texts []string) {
	r.checkSharing()
	for _, text := range slices.Sorted(maps.Keys(r.types.warnings)) {
		if r.types.warnings[text] {
			texts = append(texts, text)
			r.types.warnings[text] = false
		}
	}
	return texts
}

// maxWarnings limits the warnings of a process.
const maxWarnings = 20

func (t *programTypes) Warn(text string) {
	if _, known := t.warnings[text]; !known && len(t.warnings) < maxWarnings {
		t.warnings[text] = true
	}
}

// checkOnce warns of a stored sync.Once that could guard a cache. Resetting it would be wrong if it guards stored data.
func (t *programTypes) checkOnce(rt reflect.Type) {
	isOnce := func(f reflect.StructField) bool {
		return f.Type == reflect.TypeFor[sync.Once]() || f.Type == reflect.TypeFor[*sync.Once]()
	}
	onces := slices.DeleteFunc(codec.StoredFields(rt), func(f reflect.StructField) bool { return !isOnce(f) })
	if len(onces) == 0 || slices.ContainsFunc(onces, isLeftOut) { // the cache has a Once of its own
		return
	}
	if cache := cacheIn(rt); cache != "" {
		t.Warn(rt.Name() + "." + onces[0].Name + " is a sync.Once that farm keeps, but " + rt.Name() + cache + " is left out, and is zero in a new process: " +
			"if the Once builds that field, give the Once the tag `farm:\"-\"` too")
	}
}

// cacheIn returns the path to a field with the tag `farm:"-"` in a struct or in the structs that it contains, or "".
func cacheIn(rt reflect.Type) string {
	if rt.Kind() != reflect.Struct {
		return ""
	}
	for f := range rt.Fields() {
		if f.Name == "_" || f.Type.PkgPath() == "sync" {
			continue
		}
		if inner := cacheIn(f.Type); isLeftOut(f) || inner != "" {
			return "." + f.Name + inner
		}
	}
	return ""
}
