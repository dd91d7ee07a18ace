package source

import (
	"fmt"
	"os"
	"regexp"
	"testing"
)

func TestReferenceHasTheTable(t *testing.T) {
	page, err := os.ReadFile("../../../docs/tasks.md")
	if err != nil {
		t.Fatal(err)
	}
	word := map[bool]string{true: "yes", false: "no"}
	for _, s := range All() {
		cell := func(awaited bool) string {
			returned, other := s.Hearing(Returned, awaited), s.Hearing(Other, awaited)
			if returned == other {
				return other.String()
			}
			return fmt.Sprintf("%v / %v", returned, other)
		}
		rules := fmt.Sprintf("| %s | %s | %s | %s |", cell(true), cell(false), word[s.KeepsStart()], word[s.Bound()])
		if !regexp.MustCompile("(?m)^. `" + s.String() + "` .*" + regexp.QuoteMeta(rules)).Match(page) {
			t.Errorf("no row of %v ends with %s", s, rules)
		}
	}
}
