package main

// missChange returns a mutation that a test of live namespaces must find.
func missChange(name, what, test string, e edit) mutation {
	return mutation{name: name, what: what, test: test, pkg: "./namespace/live", edits: []edit{e}}
}

// missInTracker returns a mutation that a test of package track must find.
func missInTracker(name, what, test string, e edit) mutation {
	return mutation{name: name, what: what, test: test, pkg: "./namespace/value/internal/track", edits: []edit{e}}
}

// missInCodec returns a mutation that a test of package codec must find.
func missInCodec(name, what, test string, e edit) mutation {
	return mutation{name: name, what: what, test: test, pkg: "./namespace/value/internal/codec", edits: []edit{e}}
}

// changeMutations has a fault for each way in which farm notices the change of a large variable.
var changeMutations = []mutation{
	missInTracker("block-hash", "a write to a large object is not noticed", "TestGeneratedHistories",
		edit{"namespace/value/internal/track/patcher.go", "h.take() != x.sum", "h.take() != x.sum && false"}),
	missInTracker("object-hash", "a write to a small object is not noticed", "TestGeneratedHistories",
		edit{"namespace/value/internal/track/patcher.go", "h.take() != s.pieces[0].sum", "h.take() != s.pieces[0].sum && false"}),
	missInTracker("small-map", "a write to a small map is not noticed", "TestGeneratedHistories",
		edit{"namespace/value/internal/track/memoryhash.go", "h.addTable(l, t)", "if false { h.addTable(l, t) }"}),
	missInTracker("table-hash", "a write to a large map is not noticed", "TestGeneratedHistories",
		edit{"namespace/value/internal/track/mapwatch.go", "old.sum != sum", "(false && old.sum != sum)"}),
	missInTracker("skipped-part", "the goroutines that hash a large variable leave out a part", "TestEachPartIsHashedOnce",
		edit{"namespace/value/internal/track/memoryhash.go", "for i := first; i < min(", "for i := first + min(first, 1); i < min("}),
	missInCodec("inner-region", "a pointer into an object gets a copy of its target", "TestRandomGraphs",
		edit{"namespace/value/internal/codec/region.go", "!r.isInner &&", "(true || !r.isInner) &&"}),
	missInTracker("entry-hash", "a new element of an old key is not noticed", "TestGeneratedHistories",
		edit{"namespace/value/internal/track/mapwatch.go", "fresh.sums[j] == old.sums[i]", "(true || fresh.sums[j] == old.sums[i])"}),
	missInTracker("deleted-key", "a deleted key is not noticed", "TestGeneratedHistories",
		edit{"namespace/value/internal/track/mapwatch.go", "if !moved[i] {", "if false && !moved[i] {"}),
	missInTracker("split-table", "a key is deleted while its table splits, and stays stored", "TestDeleteWhileTablesGrow",
		edit{"namespace/value/internal/track/mapwatch.go", "tables[address] == nil", "false && tables[address] == nil"}),
	missInTracker("indirect-elem", "a write to an element outside its slot is not noticed", "TestGeneratedHistories",
		edit{"namespace/value/internal/track/memoryhash.go", "l.key.indirect || l.elem.indirect", "false && (l.key.indirect || l.elem.indirect)"}),
	missInTracker("unknown-layout", "the maps of an unknown Go version count as unchanged", "TestHistoryWithoutMapLayout",
		edit{"namespace/value/internal/track/scanner.go", "|| layout == nil", "|| (false && layout == nil)"}),
	missInTracker("digits", "a change inside a big.Int is not noticed", "TestChangedDigits",
		edit{"namespace/value/internal/track/memoryhash.go", "if x.Plan.HasDigits {", "if false && x.Plan.HasDigits {"}),
	missInTracker("hidden-state", "a change inside a big.Float is not noticed", "TestChangedDigits",
		edit{"namespace/value/internal/track/scanner.go", "!slices.Contains(transparentTypes, pl.Type)", "false && !slices.Contains(transparentTypes, pl.Type)"}),
	missChange("reused-address", "a new string can get the address of the old string", "TestReusedAddresses",
		edit{"namespace/value/internal/track/memoryhash.go", "s.add(x.Plan, x.Addr, x.Count)", "if false { s.add(x.Plan, x.Addr, x.Count) }"}),
	missInTracker("reused-small", "a small map does not keep its old strings alive", "TestMapsKeepTheirStringsAlive",
		edit{"namespace/value/internal/track/memoryhash.go", "s.addEntry(x.Plan, key, elem)", "if false { s.addEntry(x.Plan, key, elem) }"}),
	missInTracker("reused-large", "a large map does not keep its old strings alive", "TestMapsKeepTheirStringsAlive",
		edit{"namespace/value/internal/track/mapwatch.go", "r.pins.addEntry(w.plan, key, elem)", "if false { r.pins.addEntry(w.plan, key, elem) }"}),
	missInTracker("dropped-object", "an unreachable object stays stored", "TestGeneratedHistories",
		edit{"namespace/value/internal/track/patcher.go", "err == nil && p.lostEdge", "err == nil && false && p.lostEdge"}),
	missInTracker("dropped-part", "the dropped elements of an array stay stored", "TestGeneratedHistories",
		edit{"namespace/value/internal/track/reach.go", "if e.skipped == 0 {", "if true || e.skipped == 0 {"}),
	missInTracker("trimmed-array", "an array loses elements that a slice still has", "TestGeneratedHistories",
		edit{"namespace/value/internal/track/reach.go", "unused[e.to] = min(unused[e.to], e.skipped)", "if false { unused[e.to] = min(unused[e.to], e.skipped) }"}),
	missInTracker("dropped-type", "a type that no value has stays stored", "TestGeneratedHistories",
		edit{"namespace/value/internal/track/patcher.go", "o.hasUnusedType())", "(false && o.hasUnusedType()))"}),
	missInTracker("renumbered", "a reference keeps the old number of a moved object", "TestGeneratedHistories",
		edit{"namespace/value/internal/track/reach.go", "int(e.to) >= count || !reached[e.to]", "(false && int(e.to) >= count) || !reached[e.to]"}),
	missInTracker("other-numbers", "a patch reorders references although an earlier release compares the bytes", "TestHistoriesThatKeepTheNumbers",
		edit{"namespace/value/internal/track/patcher.go", "slices.Equal(oldEdges, edges) &&", "len(oldEdges) == len(edges) &&"}),
	missInTracker("split-unit", "variables that share nothing stay in one unit", "TestPatchesFollowSharing",
		edit{"namespace/value/internal/track/patcher.go", "!o.isConnected()", "false && !o.isConnected()"}),
	missInTracker("shared-object", "two large variables each store the same new object", "TestPatchesFollowSharing",
		edit{"namespace/value/internal/track/tracker.go", "keepApart(r.added, r.outline)", "if false { keepApart(r.added, r.outline) }"}),
	missChange("new-alias", "a new reference into a large variable is not noticed", "TestGeneratedWrites//lists",
		edit{"namespace/value/internal/track/tracker.go", "keepApart(g.Objects(), nil)", "if false { keepApart(g.Objects(), nil) }"}),
	missInTracker("pointer-keys", "a patch makes the keys of a map equal", "TestObjectsAsKeysAreCheckedAgain",
		edit{"namespace/value/internal/track/scanner.go", "s.outline.frozen = true", "if false { s.outline.frozen = true }"}),
	missInTracker("held-types", "a load does not declare the types in interfaces", "TestLoadDeclaresHeldTypes",
		edit{"namespace/value/internal/track/outline.go", "!program.DeclareHeld(o.heldTypes())", "false && !program.DeclareHeld(o.heldTypes())"}),
	missInTracker("unchecked", "a patch stores a locked mutex or a channel", "TestPatchesRefuseUnstorableValues",
		edit{"namespace/value/internal/codec/partwriter.go", "Count, HasRefs: true}", "Count, HasRefs: false && true}"}),
	missInTracker("failed-write", "the writes of a failed step stay in memory", "TestGeneratedHistories",
		edit{"namespace/value/internal/track/tracker.go", "if len(r.patch) > 0 ||", "if (false && len(r.patch) > 0) ||"}),
	missInTracker("failed-pointer", "a failed step leaves a pointer to another variable", "TestFailedStepWithEqualObject",
		edit{"namespace/value/internal/track/tracker.go", "|| len(r.added) > 0 {", "|| (false && len(r.added) > 0) {"}),
	missChange("stale-instance", "another engine instance keeps the value of an overwritten item", "TestOverwriteReachesOtherInstances",
		edit{"namespace/live/overwrite.go", "now != nil && now != v", "false && now != nil && now != v"}),
	missChange("refused-delta", "the writes of a cell with too large a delta stay in memory", "TestRefusedDeltaOverwritesNothing",
		edit{"namespace/live/transaction.go", "t.invalidateVars() // the tracker", "if false { t.invalidateVars() } // the tracker"}),
}
