package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"farm/internal/testutil/tier"
)

// farm reads the files of NumPy, and writes the bytes that NumPy would write. The script has all
// cases.
func TestArraysWithPython(t *testing.T) {
	tier.Nightly(t)
	tier.Need(t, "NumPy", exec.Command("python3", "-c", "import numpy").Run())
	script, err := filepath.Abs("testdata/arrays.py")
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	startFarm(t, dir)
	python := exec.CommandContext(t.Context(), "python3", script, os.Args[0])
	python.Dir, python.Env = dir, farmProcess(t.Context(), dir).Env
	if out, err := python.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
}
