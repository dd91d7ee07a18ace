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
	if n == 40 {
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
	inputs := make([]int, 50)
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
		// The batches of a detached map grow with their number, so that one begins with input 36
		// and has eight inputs.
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
		want := m.ID + ".41"
		if m.Chunk > 0 {
			want = ranIn[40]
		}
		if ranIn[40] != m.ID+".36" || ranIn[41] != want {
			t.Errorf("%s: the inputs have run in %v", name, ranIn)
		}
	}
}
