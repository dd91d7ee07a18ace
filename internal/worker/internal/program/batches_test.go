package program_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"farm/internal/testutil/tier"
	"farm/tasks"
)

// lateTrouble is a cell and a program. Its inputs are fast for so long that their batches become
// large.
const lateTrouble = `package main

import "time"

func Double(n int) int {
	switch {
	case n == 140_000:
		panic("no")
	case n >= 120_000 && n < 120_300:
		time.Sleep(15 * time.Millisecond)
	}
	return 2 * n
}
`

// Neither slow inputs nor a failure in a large batch concern other inputs.
func TestTroubleInLargeBatches(t *testing.T) {
	tier.Nightly(t)
	tier.NoRace(t, "the test repeats one path with many values")
	u := use(t, func() (*tasks.Program, error) {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, "main.go"), []byte(lateTrouble), 0o600); err != nil {
			return nil, err
		}
		return shared.farm.Client().Build(t.Context(), dir, tasks.BuildOptions{})
	})
	inputs := make([]int, 150_000)
	for i := range inputs {
		inputs[i] = i
	}
	for _, m := range []tasks.Map{{Call: "Double", Source: lateTrouble}, {Call: "Double", Program: u.program}} {
		run, n := u.Map(m, tasks.Values(inputs)), 0
		for j, err := range run.Results(t.Context()) {
			if (err != nil) != (n == 140_000) || err == nil && string(j) != strconv.Itoa(2*n) {
				t.Fatalf("input %d: %s, %v", n, j, err)
			}
			n++
		}
		if n != len(inputs) {
			t.Errorf("%d results", n)
		}
		for first := 120_000; ; first-- { // finds the task of the first slow input
			if info, err := u.Get(t.Context(), fmt.Sprint(run.ID, ".", first)); err == nil {
				if size := len(info.Results); size > tasks.MaxChunk && first+size >= 120_300 {
					t.Errorf("%s has kept all slow inputs, among %d", info.ID, size)
				}
				break
			}
		}
	}
}
