package live

import (
	"unsafe"

	"farm/internal/base/wire/changes"
)

// A small change of a large variable is encoded as a patch to its item. Normally the patch yields a
// new copy of the item. With Storing.InPlace it overwrites the item instead, which saves the copy
// but cannot be undone. So applyPatch only queues the patch, and the commit calls overwriteItems.

// overwrite is a patch that waits until its run can no longer fail.
type overwrite struct {
	variable *engineVar
	item     []byte
	patch    changes.Patch
}

// An item that must grow gets 1/spareCapacityDivisor of its size as spare capacity.
const spareCapacityDivisor = 64

// applyPatch returns the item of a variable after a patch. With Storing.InPlace, the result has its
// new length at once, but gets the patched bytes only from overwriteItems.
func (t *tx) applyPatch(name string, item []byte, patch changes.Patch) []byte {
	if !t.live.opt.Storing.InPlace {
		return patch.Apply(item)
	}
	size := len(item) + patch.Growth()
	if size > cap(item) {
		item = append(make([]byte, 0, size+size/spareCapacityDivisor), item...)
	}
	t.overwrites = append(t.overwrites, overwrite{variable: t.inst.vars[name], item: item, patch: patch})
	return item[:size]
}

// overwriteItems applies the waiting patches.
func (t *tx) overwriteItems() {
	if len(t.overwrites) == 0 {
		return
	}
	ownerOfItem := map[*byte]*engineVar{} // by the address of the item
	for _, o := range t.overwrites {
		o.patch.Overwrite(o.item)
		ownerOfItem[&o.item[0]] = o.variable
	}
	// Other instances, and redeclared variables, can hold the earlier value of such an item. They
	// still point to its memory and would seem up to date, so make them decode it again.
	for _, c := range t.live.caches {
		for _, inst := range c.instances {
			for name, v := range inst.vars {
				if owner := ownerOfItem[unsafe.SliceData(v.item)]; owner != nil && owner != v {
					v.item = nil
					inst.tracker.Forget(name)
				}
			}
		}
	}
}
