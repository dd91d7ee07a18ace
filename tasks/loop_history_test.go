package tasks

import (
	"fmt"
	"strings"
	"testing"

	"farm/internal/api"
	"farm/internal/testutil/faketime"
	"farm/tasks/internal/fake"
)

func TestOutputOfAnEndedLoopLacksDroppedRounds(t *testing.T) {
	var entries []*api.LoopEntry
	for word := range strings.FieldsSeq("stdout1 stdout2 stdout3 stderr3 dropped1 stdout2 stdout3 dropped2 stdout3") {
		last := len(word) - 1
		entries = append(entries, &api.LoopEntry{Kind: word[:last], Round: uint64(word[last] - '0'), Text: []byte(word)})
	}
	const all, counted = "stdout1 stdout2 stdout3 stderr3 - stdout2 stdout3 - stdout3 ", "stdout1 stderr3 - stdout2 - stdout3 "
	for state, want := range map[State]string{Succeeded: counted, Cancelled: counted, Failed: all, Running: all} {
		faketime.Test(t, func(t *testing.T) {
			c := dialFake(t, Options{}, fake.Start(t, func(n *fake.Node, st *fake.Stream, c *api.Call) *api.Reply {
				if c.GetStatus() != nil {
					return fake.Default(n, st, c)
				}
				from := c.GetGetStep().GetJournal().GetFromEntry()
				next := min(from+2, uint64(len(entries)))
				page := &api.LoopJournal{Output: entries[from:next], FirstEntry: from, NextEntry: next, MoreOutput: int(next) < len(entries)}
				return &api.Reply{Result: &api.Reply_Step{Step: &api.Step{Id: "heat", State: string(state), Rounds: 3, Journal: page}}}
			}))
			var got strings.Builder
			for text, err := range c.LoopOutput(t.Context(), "heat", LoopOutputOptions{}) {
				if err != nil {
					t.Fatal(err)
				}
				if text.Note {
					text.Text = "-"
				}
				fmt.Fprint(&got, text.Text, " ")
			}
			if got.String() != want {
				t.Errorf("a loop in the state %s has printed %q, want %q", state, &got, want)
			}
		})
	}
}
