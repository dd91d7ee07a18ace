package view

import (
	"slices"
	"strings"
	"testing"

	"farm/internal/work/group"
	"farm/tasks"
)

func TestSelectionSelectsItsNames(t *testing.T) {
	for list, want := range map[string]string{
		"a": "a", "c0 c1 c2 c4 d5": "c{0..2},c4,d5", "c9 c10": "c{9..10}", "c08 c09 c10": "c{08..10}", "c1 c02 c1x": "c1,c02,c1x",
		"c99999999998 c99999999999": "c99999999998,c99999999999",
	} {
		names := strings.Fields(list)
		got := group.Selection(names)
		v, err := new(tasks.Client).Select(t.Context(), got)
		if got != want || err != nil || !slices.Equal(v.Names(), names) {
			t.Errorf("%s: got %s (%v), want %s", list, got, err, want)
		}
	}
}
