package mutate_test

import (
	"os"
	"os/exec"
	"testing"
	"testing/fstest"

	"farm/internal/dev/mutate"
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

func TestEachBuildHasOnlyItsFault(t *testing.T) {
	root := t.TempDir()
	err := os.CopyFS(root, fstest.MapFS{
		"go.mod":       {Data: []byte("module farm\n")},
		"main.go":      {Data: []byte(`package main; import "farm/sums"; func main() { sums.Print(sums.Sum(4)) }`)},
		"sums/sums.go": {Data: []byte(library)},
	})
	if err != nil {
		t.Fatal(err)
	}
	edit := func(from, to string) mutate.Edit { return mutate.Edit{File: "sums/sums.go", Old: from, New: to} }
	flags, err := mutate.Flags(root, t.TempDir(), [][]mutate.Edit{
		{},
		{edit("x + step", "x - step")},
		{edit("*= 10", "*= 100"), edit("print(x)", "print(-x)")},
		{edit("start = 1", "start = 2"), edit("x + step", "x * step")},
	})
	if err != nil {
		t.Fatal(err)
	}
	for i, want := range []string{"70", "30", "-700", "100"} {
		run := exec.CommandContext(t.Context(), "go", "run", flags[i][0], flags[i][1], ".")
		run.Dir = root
		if got, err := run.CombinedOutput(); string(got) != want {
			t.Errorf("fault %d printed %q (%v), want %q", i, got, err, want)
		}
	}
	if flags[1][0] != flags[2][0] {
		t.Errorf("faults inside functions are compiled separately: %q", flags)
	}
}
