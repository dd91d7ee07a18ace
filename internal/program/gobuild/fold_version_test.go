package gobuild

import (
	"fmt"
	"testing"

	"farm/internal/testutil/tier"
)

func TestFoldFollowsTheGoLine(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	p := load(t, tree{"go.mod": "module example.com/m\n\ngo 1.21\n", "a.go": `package m
var kept []*int
func Keeps(list []int)  { for _, v := range list { kept = append(kept, &v) } }
func Copies(list []int) { for _, v := range list { v := v; kept = append(kept, &v) } }
`}.write(t, t.TempDir()))
	_, err := p.Fold(t.Context(), "Keeps")
	wantParts(t, fmt.Sprint(err), "its own variable v", "go.mod")
	if _, err := p.Fold(t.Context(), "Copies"); err != nil {
		t.Error(err)
	}
}
