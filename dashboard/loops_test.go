package dashboard

import (
	"strings"
	"testing"

	"farm/tasks"
)

func TestOverviewShowsLoops(t *testing.T) {
	f := sharedFarm(t)
	cell := tasks.Task{ID: "annealing", Source: `import "farm"; 1 / (3 - farm.Round())`}
	if _, err := f.View("melt0", "melt1").Step(t.Context(), cell, tasks.StepOptions{Rounds: 5}); err == nil {
		t.Fatal("the loop has succeeded")
	}
	defer func() { check(t, f.DropLoop(t.Context(), cell.ID)) }()

	reader, _ := f.newToken(t, tasks.TokenOptions{})
	_, page := f.signIn(t, reader).get("")
	for _, want := range []string{"annealing", "failed", "2 of 5 rounds", "2 namespaces"} {
		if !strings.Contains(between(page, `id="loops"`, "</section>"), want) {
			t.Errorf("the loops lack %q: %s", want, page)
		}
	}
	narrow, _ := f.newToken(t, tasks.TokenOptions{Role: tasks.RoleRun, Namespaces: []string{"own-*"}})
	if _, page := f.signIn(t, narrow).get(""); strings.Contains(page, "annealing") {
		t.Error("a token for other namespaces sees the loop")
	}
}
