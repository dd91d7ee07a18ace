package worker

import (
	"fmt"
	"strings"
	"testing"

	"farm/internal/api"
)

func TestCellSeesItsPlace(t *testing.T) {
	l := start(t, withRealChildren)
	l.onReport = settleReport
	const look = `names, me := farm.Group(); text := fmt.Sprint(farm.Round(), names, me); names[0] = "spoiled"; text`
	second := &api.StepPlace{Round: 2, Position: -1}
	for i, c := range []struct {
		place        *api.StepPlace
		source, want string
		votes        bool
	}{
		{place: &api.StepPlace{Round: 1, Position: 1, Group: []string{"a", "b"}}, source: look, want: "1 [a b] 1"},
		{place: second, source: "farm.VoteToStop(); " + look, want: "2 [a b] -1", votes: true},
		{place: &api.StepPlace{Round: 7, GroupSlot: 1, Group: []string{"c"}}, source: look, want: "7 [c] 0"},
		{place: second, source: look, want: "2 [a b] -1"},
		{source: look, want: "farm.Group: this task is not part of a step"},
		{place: second, source: look, want: "2 [a b] -1"},
		{place: second, source: `farm.VoteToStop(); panic("late")`, want: "late"},
		{place: second, source: "farm.VoteToStop(); fmt.Sprint(farm.SaveCheckpoint(1))", want: "vote after the last checkpoint", votes: true},
	} {
		task := fmt.Sprint("t", i)
		in := l.inPrivate(task, `import ("farm"; "fmt"); `+c.source)
		in.GetAssign().Step = c.place
		l.send(in)
		r := l.report(task, 1)
		if got := string(r.Outcome.Value) + r.Cause; !strings.Contains(got, c.want) || r.VotesToStop != c.votes {
			t.Errorf("case %d: %q with the vote %v, want %q and %v", i, got, r.VotesToStop, c.want, c.votes)
		}
	}
}
