package compat

import (
	"go/parser"
	"go/token"
	"go/types"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/exp/apidiff"
)

// isForUsers reports whether users import a package, or copy it. Package api has the messages of their clients.
func isForUsers(path string) bool {
	folder := strings.TrimPrefix(path, "farm/")
	libraries := []string{"api", "backup", "coord", "dashboard", "embedded", "farm", "farmtest", "localfarm", "tasks", "tasks/taskstest"}
	return slices.Contains(libraries, folder) || strings.HasPrefix(folder, "examples")
}

// notForUsers is in the documentation of every other package that users can import.
const notForUsers = "It is not meant for users."

// needed gives the reason for each exported name that the other packages have gained since the last release. Such a name
// lasts for ever, so prefer an unexported name or an internal package. A new release empties the list.
var needed = map[string][]string{
	"a list shows the engines of namespaces without reading all their items": {"scheduler.State.FirstKey"},
	"a set gives a new namespace the engine of FARM_ENGINE":                  {"namespace.Given.Engine"},
	"the leader retries the tasks of a job in the order of their inputs":     {"replica/apiconv.Retry"},
	"the leader tells that a straggling batch will yield":                    {"replica/apiconv.MayYield", "replica/apiconv.WillYield"},
	"an undo reports the messages that it has removed and kept": {
		"scheduler.StepInfo.Kept", "scheduler.StepInfo.Removed", "scheduler.StepDetails.Kept", "scheduler.StepDetails.Removed",
	},
	"a loop can store its variables only now and then": {
		"scheduler.OpenStep.StoreEvery", "scheduler.Complete.Stretch", "scheduler.Complete.Draft", "scheduler.DraftLost",
		"scheduler.Draft", "scheduler.State.DraftOf", "scheduler.StretchInfo", "scheduler.StepInfo.StretchInfo", "scheduler.StepDetails.StretchInfo",
	},
	"the leader shows the stores and losses of a loop": {
		"scheduler.StepInfo.FailedRound", "scheduler.StepDetails.FailedRound",
		"scheduler.StepInfo.LastLoss", "scheduler.StepDetails.LastLoss",
		"scheduler.StepInfo.Losses", "scheduler.StepDetails.Losses",
		"scheduler.StepInfo.LossesInRow", "scheduler.StepDetails.LossesInRow",
		"scheduler.StepInfo.RunningRound", "scheduler.StepDetails.RunningRound",
		"scheduler.StepInfo.StoreEvery", "scheduler.StepDetails.StoreEvery",
		"scheduler.StepInfo.StoredAt", "scheduler.StepDetails.StoredAt",
		"scheduler.StepInfo.StoresBecause", "scheduler.StepDetails.StoresBecause",
		"scheduler.StepInfo.Storing", "scheduler.StepDetails.Storing",
	},
	"the status leaves out the failures that a job has replaced or a user has removed": {
		"scheduler.Handling", "scheduler.Unhandled", "scheduler.Replaced", "scheduler.Dismissed", "scheduler.TaskRecord.Handling",
	},
	"the benchmarks of the engines compare cells with these compiled functions": {
		"engine/bench/programs.Heap", "engine/bench/programs.Iterate", "engine/bench/programs.Mirrors",
		"engine/bench/programs.Records", "engine/bench/programs.Rotate",
	},
	"the leader shows what a loop keeps of its rounds": {
		"scheduler.Journal", "scheduler.JournalBundle", "scheduler.JournalEntry", "scheduler.JournalQuery", "scheduler.State.Journal",
	},
	"the leader continues a loop by its ID alone":                 {"scheduler.State.RetryOfLoop"},
	"the leader names --store-every to a loop that mostly stores": {"scheduler.State.LoopWithoutStretches"},
	"nodes derive the cautions of a task when it is read":         {"scheduler.State.Cautions", "replica/apiconv.Cautions"},
	"the vm calls native code without reflection, and only package rtype may be unsafe": {
		"engine/vm/rtype.Operand", "engine/vm/rtype.Signature", "engine/vm/rtype.NewSignature",
		"engine/vm/rtype.Words", "engine/vm/rtype.WordCaller", "engine/vm/rtype.NewWordFuncMaker",
		"engine/vm/rtype.IsWordFunc", "engine/vm/rtype.IsReflectFunc", "engine/vm/rtype.Element", "engine/vm/rtype.Neighbor",
	},
	"the process of a worker keeps the rounds of a loop without encoding them": {
		"namespace/live.Loaded.RunKeeping", "namespace/live.Loaded.EncodeDraft", "namespace/live.Loaded.HasDraft", "namespace/live.ErrDraft",
	},
	"a script can start again, and a loop can be repaired": {
		"scheduler.InterruptStep", "scheduler.SkipMessage", "scheduler.StepDetails.Overwrites", "scheduler.StepDetails.Repaired",
	},
	"a restored farm can begin paused": {
		"scheduler.EndPause", "scheduler.Refounding.Paused", "scheduler.State.Paused", "replica.RestoreConfig.Paused",
	},
	"namespace/live only warns of a type that changes through a constant":               {"engine/cell.Unit.DerivedTypes"},
	"package namespace refuses to cut JSON to an old form, and cannot import the codec": {"namespace/value.ChangedLength"},
	"package backup reads the folders of stopped nodes":                                 {"replica.Salvage", "replica.Salvaged", "replica.ErrSalvage"},
	"tools try the end of a log without changing the folder":                            {"fsm.Machine.Rehearsal"},
}

// checkNewNames compares the new exported names outside the packages for users with the list of reasons.
func checkNewNames(t *testing.T, old, current map[string]*types.Package) {
	found := newNames(old, current)
	listed := slices.Concat(slices.Collect(maps.Values(needed))...)
	for _, name := range found {
		if !slices.Contains(listed, name) {
			t.Errorf("%s would last for ever, and no user needs it: hide it, or give the reason in names_test.go", name)
		}
	}
	for _, name := range listed {
		if !slices.Contains(found, name) {
			t.Errorf("%s is not a new name: remove it from names_test.go", name)
		}
	}
}

// newNames returns the added names, fields and methods outside the packages for users, as "PACKAGE.NAME".
func newNames(old, current map[string]*types.Package) (names []string) {
	for path, p := range current {
		if isForUsers(path) {
			continue
		}
		before := old[path]
		if before == nil {
			before = types.NewPackage(path, p.Name())
		}
		for _, c := range apidiff.Changes(before, p).Changes {
			if name, isAdded := strings.CutSuffix(c.Message, ": added"); isAdded {
				name = strings.NewReplacer("(*", "", ")", "").Replace(name)
				names = append(names, strings.TrimPrefix(path, "farm/")+"."+name)
			}
		}
	}
	slices.Sort(names)
	return names
}

// checkPackageDocs checks that a package with exported names says when it is not for users.
func checkPackageDocs(t *testing.T, current map[string]*types.Package) {
	for path, p := range current {
		hasNames := slices.ContainsFunc(p.Scope().Names(), token.IsExported)
		if !hasNames || isForUsers(path) {
			continue
		}
		if !strings.Contains(packageDoc(t, path), notForUsers) {
			t.Errorf("the documentation of %s must say: %s", path, notForUsers)
		}
	}
}

func packageDoc(t *testing.T, path string) (text string) {
	files, err := filepath.Glob(filepath.Join("..", strings.TrimPrefix(path, "farm/"), "*.go"))
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range files {
		f, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.PackageClauseOnly|parser.ParseComments)
		if err != nil {
			t.Fatal(err)
		}
		text += f.Doc.Text()
	}
	return text
}
