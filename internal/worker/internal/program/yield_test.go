package program_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"farm/internal/testutil/tier"
	"farm/tasks"
)

// slowInput is a cell and a program. Input 40 outlasts mapjob.YieldTime.
const slowInput = `package main

import (
	"farm"
	"time"
)

func Where(n int) string {
	if n == 540 {
		time.Sleep(600 * time.Millisecond)
	}
	return farm.TaskID()
}
`

func TestOnlyAutomaticBatchesYield(t *testing.T) {
	tier.Gate(t)
	u := use(t, func() (*tasks.Program, error) {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, "main.go"), []byte(slowInput), 0o600); err != nil {
			return nil, err
		}
		return shared.farm.Client().Build(t.Context(), dir, tasks.BuildOptions{})
	})
	inputs := make([]int, 600)
	for i := range inputs {
		inputs[i] = i
	}
	for name, m := range map[string]tasks.Map{
		"vm":      {Source: slowInput},
		"yaegi":   {Source: slowInput, Engine: "yaegi"},
		"program": {Program: u.program},
		"chosen":  {Program: u.program, Chunk: 6},
	} {
		m.ID, m.Call = tasks.NewID(), "Where"
		// After so many inputs a map has batches, even if its first input was slow.
		_, err := u.Map(m, tasks.Values(inputs)).Submit(t.Context())
		u.must(err)
		var ranIn []string
		for j, err := range u.Map(m, tasks.Values(inputs)).Results(t.Context()) {
			u.must(err)
			ranIn = append(ranIn, strings.Trim(string(j), `"`))
		}
		if len(ranIn) != len(inputs) {
			t.Fatalf("%s: %d results", name, len(ranIn))
		}
		want := m.ID + ".541"
		if m.Chunk > 0 {
			want = m.ID + ".540"
		}
		if hasBatches := ranIn[539] == ranIn[540] || ranIn[539] == ranIn[538]; !hasBatches || ranIn[541] != want {
			t.Errorf("%s: the inputs from 535 on have run in %v", name, ranIn[535:545])
		}
	}
}
