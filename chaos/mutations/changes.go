package main

// missChange returns a mutation that a test of live namespaces must find.
func missChange(name, what, test string, e edit) mutation {
	return mutation{name: name, what: what, test: test, pkg: "./namespace/live", edits: []edit{e}}
}

// changeMutations has a fault for each way in which farm notices the change of a large variable.
var changeMutations = []mutation{
	missChange("block-hash", "a write to memory is not noticed", "TestGeneratedWrites//lists",
		edit{"namespace/value/patcher.go", "hashSpans(old.spans) == old.sum", "(true || hashSpans(old.spans) == old.sum)"}),
	missChange("hidden-state", "a change inside a big.Int is not noticed", "TestGeneratedWrites//objects",
		edit{"namespace/value/outline.go", "r.piece.volatile = true", "if false { r.piece.volatile = true }"}),
	missChange("reused-address", "a new string can get the address of the old string", "TestReusedAddresses",
		edit{"namespace/value/outline.go", "r.piece.pins = append(r.piece.pins, p)", "if false { r.piece.pins = append(r.piece.pins, p) }"}),
	missChange("references", "a patch changes the objects of a unit", "TestGeneratedWrites//lists",
		edit{"namespace/value/patcher.go", "rec.references != old.references", "(false && rec.references != old.references)"}),
	missChange("first-type", "a patch changes the types of a unit", "TestGeneratedWrites//objects",
		edit{"namespace/value/outline.go", "typeNumber >= r.piece.knownTypes", "false && typeNumber >= r.piece.knownTypes"}),
	missChange("new-alias", "a new reference into a large variable is not noticed", "TestGeneratedWrites//lists",
		edit{"namespace/value/tracker.go", "r.outline.overlaps(g)", "(false && r.outline.overlaps(g))"}),
	missChange("unchecked", "a patch stores a locked mutex or a channel", "TestGeneratedWrites//objects",
		edit{"namespace/value/patcher.go", "refs: s.plan.refs", "refs: false && s.plan.refs"}),
	missChange("failed-write", "the writes of a failed cell stay in memory", "TestGeneratedWrites//lists",
		edit{"namespace/value/tracker.go", "if len(r.patch) > 0 {", "if false && len(r.patch) > 0 {"}),
	missChange("stale-instance", "another engine instance keeps the value of an overwritten item", "TestOverwriteReachesOtherInstances",
		edit{"namespace/live/overwrite.go", "now != nil && now != v", "false && now != nil && now != v"}),
	missChange("refused-delta", "the writes of a cell with too large a delta stay in memory", "TestRefusedDeltaOverwritesNothing",
		edit{"namespace/live/transaction.go", "t.invalidateVars() // the tracker", "if false { t.invalidateVars() } // the tracker"}),
	missChange("map-set", "an assignment to a map is not noticed", "TestGeneratedWrites//maps",
		edit{"engine/vm/maps.go", "mt.noteWrite(t, mp, pregs, nregs, key)\n\t\t\t}\n\t\t\tto :=", "if false { mt.noteWrite(t, mp, pregs, nregs, key) }\n\t\t\t}\n\t\t\tto :="}),
	missChange("map-set-other", "an assignment with a struct as its key is not noticed", "TestGeneratedWrites//maps",
		edit{"engine/vm/maps.go", "mt.noteWrite(t, mp, pregs, nregs, key)\n\t\t}\n\t\trtype.MapAssign", "if false { mt.noteWrite(t, mp, pregs, nregs, key) }\n\t\t}\n\t\trtype.MapAssign"}),
	missChange("map-add", "an addition to an integer in a map is not noticed", "TestGeneratedWrites//maps",
		edit{"engine/vm/maps.go", "mt.noteWrite(t, mp, pregs, nregs, key)\n\t\t}\n\t\t*rtype.As[uint64]", "if false { mt.noteWrite(t, mp, pregs, nregs, key) }\n\t\t}\n\t\t*rtype.As[uint64]"}),
	missChange("map-add-float", "an addition to a float in a map is not noticed", "TestGeneratedWrites//maps",
		edit{"engine/vm/maps.go", "mt.noteWrite(t, mp, pregs, nregs, key)\n\t\t\t}\n\t\t\t*rtype.As[float64]", "if false { mt.noteWrite(t, mp, pregs, nregs, key) }\n\t\t\t}\n\t\t\t*rtype.As[float64]"}),
	missChange("map-delete", "delete is not noticed", "TestGeneratedWrites//maps",
		edit{"engine/vm/maps.go", "mt.noteWrite(t, *rtype.At[rtype.Pointer](pregs, m), pregs, nregs, k)", "if false { mt.noteWrite(t, *rtype.At[rtype.Pointer](pregs, m), pregs, nregs, k) }"}),
	missChange("map-clear", "clear of a map is not noticed", "TestGeneratedWrites//maps",
		edit{"engine/vm/maps.go", "log.AddAll()", "if false { log.AddAll() }"}),
	missChange("full-log", "a full log drops further keys", "TestGeneratedWrites//maps",
		edit{"internal/wire/changes/journal.go", "l.AddAll()", "if false { l.AddAll() }"}),
	missChange("no-journal", "the maps of yaegi count as unchanged", "TestGeneratedWrites/yaegi/maps",
		edit{"namespace/value/tracker.go", "t.Journal == nil || t.Journal.TakeDoubt()", "(false && t.Journal == nil) || (t.Journal != nil && t.Journal.TakeDoubt())"}),
	missChange("native-call", "a write of compiled code to a map is not noticed", "TestGeneratedWrites//libraries",
		edit{"engine/vm/nativecalls.go", "access == writesArguments", "false && access == writesArguments"}),
	missChange("native-closure", "a compiled closure raises no doubt", "TestCompiledCodeRaisesDoubt",
		edit{"engine/vm/calls.go", "t.machine.journal.Doubt()", "if false { t.machine.journal.Doubt() }"}),
	missChange("callback-in", "the arguments of a callback raise no doubt", "TestCompiledCodeRaisesDoubt",
		edit{"engine/vm/nativecalls.go", "m.journal.Expose(in) //", "if false { m.journal.Expose(in) } //"}),
	missChange("callback-out", "the results of a callback raise no doubt", "TestCompiledCodeRaisesDoubt",
		edit{"engine/vm/nativecalls.go", "m.journal.Expose(res)", "if false { m.journal.Expose(res) }"}),
}
