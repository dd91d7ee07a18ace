package wording

import (
	"strings"
	"testing"
)

func TestNamedSetsAppearWithoutHashes(t *testing.T) {
	task := "task set-" + strings.Repeat("a1", 12) + "-" + strings.Repeat("0f", 12)
	for text, want := range map[string]string{
		"n in a by " + task + ".2, m in a by task set-up": "n in a by a set or scatter with an ID, m in a by task set-up",
		task + " has put the variables of loop x back":    "a set or scatter with an ID has put the variables of loop x back",
		task + " exists": task + " exists",
	} {
		if got := WithSafeAdvice(text); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
