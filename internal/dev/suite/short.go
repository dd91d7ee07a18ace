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

// leftToOuter names the slowest tests and test files of the core packages. The part outer runs them.
var leftToOuter = map[string][]string{
	"farm/replica": {
		"attachments_large_test.go", "attachments_test.go", "backlog_test.go", "budget_test.go", "chunkfiles_test.go",
		"keyring_test.go", "localchunks_test.go", "manyworkers_test.go", "memory_test.go", "relay_test.go",
		"replace_test.go", "requests_test.go", "slowlinks_test.go", "watch_test.go",
	},
	"farm/scheduler": {
		"TestAccountFollowsTheHeap", "TestARunServesOneInputOfAJob", "TestFilesAreReleased", "TestLoadedStateFillsOwnSlotsAlike",
		"TestMonth", "TestOneEntryChangesOnePortion", "TestTiesFollowTheModel", "TestTreesFinishInFullMemory",
	},
}

// exactPackages check pages, released names and imports. The part exact has their short tests that start no node.
var exactPackages = []string{"farm/compat", "farm/examples", "farm/internal/dev/layout"}

// isCore reports whether "make test" runs a short test.
func (s *source) isCore(test string) bool {
	left := leftToOuter[s.pkg]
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
