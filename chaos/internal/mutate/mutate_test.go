package mutate_test

import (
	"os"
	"os/exec"
	"strings"
	"testing"
	"testing/fstest"

	"farm/chaos/internal/mutate"
	"farm/internal/testutil/tier"
)

const library = `package sums

const start = 1

func Sum(x int) (sum int) {
	defer func() { sum *= 10 }()
	sum, step := start, 2
	sum += x + step
	return
}

func Print(x int) { print(x) }
`

func edit(from, to string) mutate.Edit { return mutate.Edit{File: "sums/sums.go", Old: from, New: to} }

// newCheckout returns the folder of a module that prints a sum.
func newCheckout(t *testing.T) string {
	root := t.TempDir()
	err := os.CopyFS(root, fstest.MapFS{
		"go.mod":       {Data: []byte("module farm\n")},
		"main.go":      {Data: []byte(`package main; import "farm/sums"; func main() { sums.Print(sums.Sum(4)) }`)},
		"sums/sums.go": {Data: []byte(library)},
	})
	if err != nil {
		t.Fatal(err)
	}
	return root
}

func TestEachBuildHasOnlyItsFault(t *testing.T) {
	tier.Gate(t)
	root := newCheckout(t)
	faults := mutate.New(root)
	for _, edits := range [][]mutate.Edit{
		{},
		{edit("x + step", "x - step")},
		{edit("*= 10", "*= 100"), edit("print(x)", "print(-x)")},
	} {
		if err := faults.Add(edits); err != nil {
			t.Fatal(err)
		}
	}
	overlay, err := faults.WriteOverlay(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	for i, want := range []string{"70", "30", "-700"} {
		run := exec.CommandContext(t.Context(), "go", "run", "-overlay", overlay, faults.LinkerFlag(i), ".")
		run.Dir = root
		if got, err := run.CombinedOutput(); string(got) != want {
			t.Errorf("fault %d printed %q (%v), want %q", i, got, err, want)
		}
	}
}

func TestUnfitEditsAreRefused(t *testing.T) {
	faults := mutate.New(newCheckout(t))
	for want, e := range map[string]mutate.Edit{
		"occurs 0 times":     edit("x * step", ""),
		"occurs 2 times":     edit("x int", ""),
		"outside the bodies": edit("start = 1", "start = 2"),
	} {
		if err := faults.Add([]mutate.Edit{e}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%+v: got the error %v, want %q", e, err, want)
		}
	}
}
