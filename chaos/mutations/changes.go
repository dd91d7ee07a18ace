package main

// missChange returns a mutation that a test of live namespaces must find.
func missChange(name, what, test string, e edit) mutation {
	return mutation{name: name, what: what, test: test, pkg: "./namespace/live", edits: []edit{e}}
}

// missInCodec returns a mutation that a test of package value must find.
func missInCodec(name, what, test string, e edit) mutation {
	return mutation{name: name, what: what, test: test, pkg: "./namespace/value", edits: []edit{e}}
}

// changeMutations has a fault for each way in which farm notices the change of a large variable.
var changeMutations = []mutation{
	missInCodec("block-hash", "a write to a large object is not noticed", "TestGeneratedHistories",
		edit{"namespace/value/patcher.go", "h.take() != x.sum", "h.take() != x.sum && false"}),
	missInCodec("object-hash", "a write to a small object is not noticed", "TestGeneratedHistories",
		edit{"namespace/value/patcher.go", "h.take() != s.pieces[0].sum", "h.take() != s.pieces[0].sum && false"}),
	missInCodec("small-map", "a write to a small map is not noticed", "TestGeneratedHistories",
		edit{"namespace/value/memoryhash.go", "h.addTable(l, t)", "if false { h.addTable(l, t) }"}),
	missInCodec("table-hash", "a write to a large map is not noticed", "TestGeneratedHistories",
		edit{"namespace/value/mapwatch.go", "old.sum != sum", "(false && old.sum != sum)"}),
	missInCodec("skipped-part", "the goroutines that hash a large variable leave out a part", "TestEachPartIsHashedOnce",
		edit{"namespace/value/memoryhash.go", "for i := first; i < min(", "for i := first + min(first, 1); i < min("}),
	missInCodec("inner-region", "a pointer into an object gets a copy of its target", "TestRandomGraphs",
		edit{"namespace/value/region.go", "!r.isInner &&", "(true || !r.isInner) &&"}),
	missInCodec("entry-hash", "a new element of an old key is not noticed", "TestGeneratedHistories",
		edit{"namespace/value/mapwatch.go", "fresh.sums[j] == old.sums[i]", "(true || fresh.sums[j] == old.sums[i])"}),
	missInCodec("deleted-key", "a deleted key is not noticed", "TestGeneratedHistories",
		edit{"namespace/value/mapwatch.go", "if !moved[i] {", "if false && !moved[i] {"}),
	missInCodec("split-table", "a key is deleted while its table splits, and stays stored", "TestDeleteWhileTablesGrow",
		edit{"namespace/value/mapwatch.go", "tables[address] == nil", "false && tables[address] == nil"}),
	missInCodec("indirect-elem", "a write to an element outside its slot is not noticed", "TestGeneratedHistories",
		edit{"namespace/value/memoryhash.go", "l.key.indirect || l.elem.indirect", "false && (l.key.indirect || l.elem.indirect)"}),
	missInCodec("unknown-layout", "the maps of an unknown Go version count as unchanged", "TestHistoryWithoutMapLayout",
		edit{"namespace/value/scanner.go", "|| layout == nil", "|| (false && layout == nil)"}),
	missInCodec("digits", "a change inside a big.Int is not noticed", "TestChangedDigits",
		edit{"namespace/value/memoryhash.go", "if x.plan.digits {", "if false && x.plan.digits {"}),
	missInCodec("hidden-state", "a change inside a big.Float is not noticed", "TestChangedDigits",
		edit{"namespace/value/scanner.go", "!slices.Contains(transparentTypes, pl.rt)", "false && !slices.Contains(transparentTypes, pl.rt)"}),
	missChange("reused-address", "a new string can get the address of the old string", "TestReusedAddresses",
		edit{"namespace/value/memoryhash.go", "s.add(x.plan, x.addr, x.count)", "if false { s.add(x.plan, x.addr, x.count) }"}),
	missInCodec("reused-small", "a small map does not keep its old strings alive", "TestMapsKeepTheirStringsAlive",
		edit{"namespace/value/memoryhash.go", "s.addEntry(x.plan, key, elem)", "if false { s.addEntry(x.plan, key, elem) }"}),
	missInCodec("reused-large", "a large map does not keep its old strings alive", "TestMapsKeepTheirStringsAlive",
		edit{"namespace/value/mapwatch.go", "r.pins.addEntry(w.plan, key, elem)", "if false { r.pins.addEntry(w.plan, key, elem) }"}),
	missInCodec("dropped-object", "an unreachable object stays stored", "TestGeneratedHistories",
		edit{"namespace/value/patcher.go", "err == nil && p.lostEdge", "err == nil && false && p.lostEdge"}),
	missInCodec("dropped-part", "the dropped elements of an array stay stored", "TestGeneratedHistories",
		edit{"namespace/value/reach.go", "if e.skipped == 0 {", "if true || e.skipped == 0 {"}),
	missInCodec("trimmed-array", "an array loses elements that a slice still has", "TestGeneratedHistories",
		edit{"namespace/value/reach.go", "unused[e.to] = min(unused[e.to], e.skipped)", "if false { unused[e.to] = min(unused[e.to], e.skipped) }"}),
	missInCodec("dropped-type", "a type that no value has stays stored", "TestGeneratedHistories",
		edit{"namespace/value/patcher.go", "o.hasUnusedType())", "(false && o.hasUnusedType()))"}),
	missInCodec("renumbered", "a reference keeps the old number of a moved object", "TestGeneratedHistories",
		edit{"namespace/value/reach.go", "int(e.to) >= count || !reached[e.to]", "(false && int(e.to) >= count) || !reached[e.to]"}),
	missInCodec("other-numbers", "a patch reorders references although an earlier release compares the bytes", "TestHistoriesThatKeepTheNumbers",
		edit{"namespace/value/patcher.go", "slices.Equal(oldEdges, edges) &&", "len(oldEdges) == len(edges) &&"}),
	missInCodec("split-unit", "variables that share nothing stay in one unit", "TestPatchesFollowSharing",
		edit{"namespace/value/patcher.go", "!o.isConnected()", "false && !o.isConnected()"}),
	missInCodec("shared-object", "two large variables each store the same new object", "TestPatchesFollowSharing",
		edit{"namespace/value/tracker.go", "keepApart(r.added, r.outline)", "if false { keepApart(r.added, r.outline) }"}),
	missChange("new-alias", "a new reference into a large variable is not noticed", "TestGeneratedWrites//lists",
		edit{"namespace/value/tracker.go", "keepApart(g.objects(), nil)", "if false { keepApart(g.objects(), nil) }"}),
	missInCodec("pointer-keys", "a patch makes the keys of a map equal", "TestObjectsAsKeysAreCheckedAgain",
		edit{"namespace/value/scanner.go", "s.outline.frozen = true", "if false { s.outline.frozen = true }"}),
	missInCodec("held-types", "a load does not declare the types in interfaces", "TestLoadDeclaresHeldTypes",
		edit{"namespace/value/outline.go", "!program.declareHeld(o.heldTypes())", "false && !program.declareHeld(o.heldTypes())"}),
	missInCodec("unchecked", "a patch stores a locked mutex or a channel", "TestPatchesRefuseUnstorableValues",
		edit{"namespace/value/reach.go", "count, refs: true}", "count, refs: false && true}"}),
	missInCodec("failed-write", "the writes of a failed step stay in memory", "TestGeneratedHistories",
		edit{"namespace/value/tracker.go", "if len(r.patch) > 0 ||", "if (false && len(r.patch) > 0) ||"}),
	missInCodec("failed-pointer", "a failed step leaves a pointer to another variable", "TestFailedStepWithEqualObject",
		edit{"namespace/value/tracker.go", "|| len(r.added) > 0 {", "|| (false && len(r.added) > 0) {"}),
	missChange("stale-instance", "another engine instance keeps the value of an overwritten item", "TestOverwriteReachesOtherInstances",
		edit{"namespace/live/overwrite.go", "now != nil && now != v", "false && now != nil && now != v"}),
	missChange("refused-delta", "the writes of a cell with too large a delta stay in memory", "TestRefusedDeltaOverwritesNothing",
		edit{"namespace/live/transaction.go", "t.invalidateVars() // the tracker", "if false { t.invalidateVars() } // the tracker"}),
}
