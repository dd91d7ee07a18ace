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
	"the leader compares a submission only with a task that keeps its ID": {"scheduler.State.HolderOf"},
	"the leader marks the output that a journal lacks":                    {"scheduler.Journal.BeginsLate"},
	"the leader lends the arguments of a loop without stretches":          {"scheduler.Draft.Lender"},
	"the nodes free and list the space of loops": {
		"scheduler.ReceiveFiles", "scheduler.FreeFiles", "scheduler.State.FilesCanGiveWay", "scheduler.State.LoopsBySpace",
		"scheduler.JournalSpace", "scheduler.Journal.Space", "replica/apiconv.LargestLoops",
	},
	"package leases answers a worker that asks about its idle drafts":       {"scheduler.State.DraftHolder"},
	"package leases passes on why drafts do not fit into a worker":          {"scheduler.Complete.Shortage"},
	"a drain, a stopping node and --idle-exit wait for the store of a loop": {"scheduler.State.UnstoredDrafts", "worker.Stats.HasDrafts"},
	"the nodes name the work for which a task or a round waits":             {"scheduler.WaitReasons.OfTask", "scheduler.WaitReasons.OfRound"},
	"the metrics count no task of a lost stretch as cancelled":              {"scheduler.TaskRecord.IsDropped"},
	"the leader waits for the drafts of a silent worker":                    {"scheduler.State.StretchesOn"},
	"the simulator tells a kept worker from an idle one":                    {"scheduler.Worker.IsKeptFrom"},
	"the leader runs the rounds of a stretch outside the log": {
		"scheduler.AdvanceSprint", "scheduler.SprintNote", "scheduler.SprintEnd", "scheduler.SprintInfo", "scheduler.State.Sprints",
		"scheduler.SprintBegan", "scheduler.SprintDropped", "scheduler.Complete.Notes", "scheduler.Complete.Oversized",
		"scheduler.Draft.OpensSprint", "scheduler.Draft.ReportsSprint", "scheduler.Draft.LastWave", "scheduler.Draft.Unheard",
		"replica/leases.Roster.ReceivePieces", "replica/leases.Roster.SprintCommands",
		"replica/leases.Roster.HoldSprints", "replica/leases.Roster.RunsSprints",
	},
	"the metrics count the rounds and messages of loops":                   {"scheduler.LoopCounts", "scheduler.State.TakeLoopCounts"},
	"the leader says whether the key of a failed task has succeeded since": {"scheduler.State.KeyHasSucceeded"},
	"a program stores a generic type under the name that cells give it": {
		"namespace/value.Receiver.At", "namespace/value.Receiver.WithInstances",
	},
	"the message of a panic names the task that has become due": {"scheduler.State.DueTask"},
	"the leader tells a script that starts again about its loops": {
		"scheduler.State.LoopsIn", "scheduler.StepDetails.Changes", "scheduler.StepDetails.SetupRepeated", "scheduler.StepDetails.KnowsSetups",
	},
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
				if _, short, isAliased := strings.Cut(name, path+"."); isAliased { // see adoptAliased
					name = short
				}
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
