package namespace

import (
	"strings"
	"testing"

	"farm/internal/base/memory/headroom"
	"farm/internal/value/gotypes"
)

// Whichever allocation of a set is refused, the refusal is the result. It never leads to another
// type or error.
func TestSetPassesOnEachRefusal(t *testing.T) {
	defer headroom.SetCheck(nil)
	unit, err := gotypes.FromGo(struct {
		N    int
		Text string
	}{1, strings.Repeat("a", headroom.LargeBytes)})
	if err != nil {
		t.Fatal(err)
	}
	narrow, err := Given{Value: []byte(`{"N": 1}`)}.Set(Items{}, "narrow")
	if err != nil {
		t.Fatal(err)
	}
	for _, mode := range []gotypes.Mode{gotypes.Loose, gotypes.Exact} {
		for _, name := range []string{"fresh", "narrow"} {
			for refused := 1; ; refused++ {
				count := 0
				headroom.SetCheck(func(int64) *headroom.Error {
					count++
					if count == refused {
						return &headroom.Error{}
					}
					return nil
				})
				_, err := Given{Value: unit, Unit: true, Mode: mode}.Set(narrow.Put, name)
				if count < refused {
					if count == 0 || err != nil {
						t.Errorf("%s in mode %v, after %d checks: %v", name, mode, count, err)
					}
					break
				}
				if !headroom.IsRefusal(err) {
					t.Errorf("%s in mode %v, without allocation %d: %v", name, mode, refused, err)
				}
			}
		}
	}
}
