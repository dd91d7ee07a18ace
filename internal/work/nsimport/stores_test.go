package nsimport

import (
	"slices"
	"testing"
)

func TestNeedsStores(t *testing.T) {
	imports := map[string]string{"farm": "farm", "f": "farm", "sync": "sync", "rates": "ns/rates"}
	for _, x := range []struct {
		cell, declaration string
		want              bool
	}{
		{cell: `step()`, declaration: `func step() { n++ }`},
		{cell: `var wg sync.WaitGroup; wg.Wait(); farm.VoteToStop()`},
		{cell: `println("farm.Wait(false)") // rates.Euro`},
		{cell: `farm.Wait(n > 0)`, want: true},
		{cell: `wait := f.Wait; wait(n > 0)`, want: true},
		{cell: `step()`, declaration: `func Take() { farm.Wait(n > 0) }`, want: true},
		{cell: `step()`, declaration: `func step() { n *= rates.Euro }`, want: true},
		{cell: `import other "ns/bank"; n = other.Money`, want: true},
		{cell: `import g "farm"; g.Wait(false)`, want: true},
		{cell: `step()`, declaration: `func step() { _ = farm.SaveCheckpoint(n) }`, want: true},
		{cell: `import "farm/coord"`, want: true},
	} {
		if got := NeedsStores(x.cell, imports, slices.Values([]string{x.declaration}), true); got != x.want {
			t.Errorf("%s with the declaration %q: %v", x.cell, x.declaration, got)
		}
	}
	if NeedsStores(`farm.SaveCheckpoint(n)`, imports, slices.Values([]string{}), false) {
		t.Error("a checkpoint always counts")
	}
	if !NeedsStores(`Inbox.Receive()`, map[string]string{"coord": Library}, slices.Values([]string{}), false) {
		t.Error("the variable of a stored import of the library cannot wait")
	}
}
