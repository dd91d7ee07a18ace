package live

import (
	"unsafe"

	"farm/internal/base/wire/changes"
)

// With Storing.InPlace, a patch changes the memory of its item, so that a small change copies
// nothing large.

// overwrite is a patch that waits until its run can no longer fail.
type overwrite struct {
	variable *engineVar
	item     []byte
	patch    changes.Patch
}

// An item that must grow gets 1/spareShare of its size as spare capacity.
const spareShare = 64

// patched returns the item of a variable after a patch. With Storing.InPlace, the result has its
// new length at once, but gets the patched bytes only from overwriteItems.
func (t *tx) patched(name string, item []byte, patch changes.Patch) []byte {
	if !t.live.opt.Storing.InPlace {
		return patch.Apply(item)
	}
	size := len(item) + patch.Growth()
	if size > cap(item) {
		item = append(make([]byte, 0, size+size/spareShare), item...)
	}
	t.overwrites = append(t.overwrites, overwrite{t.inst.vars[name], item, patch})
	return item[:size]
}

// overwriteItems applies the waiting patches.
func (t *tx) overwriteItems() {
	if len(t.overwrites) == 0 {
		return
	}
	current := map[*byte]*engineVar{}
	for _, o := range t.overwrites {
		o.patch.Overwrite(o.item)
		current[&o.item[0]] = o.variable
	}
	// Other instances, and redeclared variables, can hold the earlier value of such an item.
	for _, c := range t.live.caches {
		for _, inst := range c.instances {
			for name, v := range inst.vars {
				if now := current[unsafe.SliceData(v.item)]; now != nil && now != v {
					v.item = nil
					inst.tracker.Forget(name)
				}
			}
		}
	}
}
