package main

import "slices"

// corePackages lists the packages whose short tests are in "make test". Most tests take longer to
// build than to run, so the list is short. The packages start in this order. Slow ones come first,
// so that none runs alone at the end.
var corePackages = []string{
	"farm/scheduler",
	"farm/worker",
	"farm/replica",
	"farm/namespace/live",
	"farm/replica/consensus",
	"farm/chaos",
	"farm/fsm",
	"farm/examples",
	"farm/chaos/features",
	"farm/chaos/sim",
	"farm/tasks",
	"farm/namespace/value/internal/codec",
	"farm/engine/vm",
	"farm/engine/yaegi",
	"farm/engine/cell",
	"farm/namespace",
	"farm/scheduler/internal/placement",
}

// leftOut names the slowest tests and test files of the core packages. The parts exact and outer run them.
var leftOut = map[string][]string{
	"farm/examples": {"TestGoOfPages", "TestWrongUseOfDeclaration"},
	"farm/replica": {
		"attachments_large_test.go", "attachments_test.go", "backlog_test.go", "budget_test.go", "chunkfiles_test.go",
		"keyring_test.go", "localchunks_test.go", "manyworkers_test.go", "memory_test.go", "names_test.go", "relay_test.go",
		"replace_test.go", "requests_test.go", "slowlinks_test.go", "watch_test.go",
	},
	"farm/worker": {"memory_test.go"},
	"farm/scheduler": {
		"TestGeneratedDifferencesOccur", "TestGeneratedFeaturesTakeEffect", "TestGeneratedHistoriesFindKnownFaults",
		"TestAccountFollowsTheHeap", "TestARunServesOneInputOfAJob", "TestFilesAreReleased", "TestLoadedStateFillsOwnSlotsAlike",
		"TestMonth", "TestOneEntryChangesOnePortion", "TestTiesFollowTheModel", "TestTreesFinishInFullMemory",
	},
}

// exactChoices selects the short tests of the part exact. "make check-generate" checks the other golden files.
var exactChoices = map[string]choice{
	"farm/compat":                   {},
	"farm/examples":                 {except: []string{"TestReadme"}},
	"farm/internal/dev/layout":      {},
	"farm/internal/work/feature":    {},
	"farm/internal/work/wording":    {},
	"farm/namespace/internal/cases": {},
	"farm/scheduler":                {only: []string{"TestAllRulesAreListed", "TestStoredText", "TestTranscripts"}},
}

// shortParts returns the parts of a short test.
func (s *source) shortParts(test string) []part {
	var parts []part
	if chosen, ok := exactChoices[s.pkg]; ok && chosen.has(test) {
		parts = append(parts, exact)
	}
	if s.isCore(test) {
		parts = append(parts, short)
	}
	if parts == nil {
		return []part{outer}
	}
	return parts
}

// isCore reports whether "make test" runs a short test.
func (s *source) isCore(test string) bool {
	left := leftOut[s.pkg]
	isLeft := slices.Contains(left, test) || slices.Contains(left, s.files[test])
	return slices.Contains(corePackages, s.pkg) && !isLeft
}

// startRank returns a lower number for a package whose short tests should start earlier.
func startRank(pkg string) int {
	if i := slices.Index(corePackages, pkg); i >= 0 {
		return i
	}
	return len(corePackages)
}
