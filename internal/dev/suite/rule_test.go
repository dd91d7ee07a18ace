package main

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
)

const ruleSample = `package replica

import (
	"os/exec"
	"testing"
	"testing/synctest"

	local "farm/localfarm"
	"pgregory.net/rapid"
)

var binary = once(func() { local.Build("") })

func (c *cluster) grow() { Start() }
func recursive()         { recursive() }

// slow is slow.
//
//farm:long
func slow() {}

func TestMain(m *testing.M)        { local.Build("") }
func Testament()                   {}
func TestPlain(t *testing.T)       { recursive() }
func TestOtherProgram(t *testing.T) { exec.Command("sh", "go") }
func TestShadow(t *testing.T)      { binary := 1; _ = binary; x.Start() }
func TestGo(t *testing.T)          { exec.CommandContext(t.Context(), "go", "build") }
func TestVariable(t *testing.T)    { binary() }
func TestMethod(t *testing.T)      { newCluster().grow() }
func TestHelper(t *testing.T)      { slow() }
func TestFakeTime(t *testing.T)    { synctest.Test(t, func(*testing.T) { Start() }) }
func TestDrawn(t *testing.T)       { rapid.Check(t, nil) }
func FuzzDrawnNodes(f *testing.F)  { rapid.Check(f, Start) }
func Example()                     {}

//farm:short
func TestProof(t *testing.T) { Start() }
`

func TestRule(t *testing.T) {
	file := filepath.Join(t.TempDir(), "a_test.go")
	if err := os.WriteFile(file, []byte(ruleSample), 0o600); err != nil {
		t.Fatal(err)
	}
	s, err := readSource("farm/replica", []string{file})
	if err != nil {
		t.Fatal(err)
	}
	for p, want := range map[part][]string{
		short:  {"TestPlain", "TestOtherProgram", "TestShadow", "TestFakeTime", "TestDrawn", "Example", "TestProof"},
		long:   {"TestGo", "TestVariable", "TestMethod", "TestHelper", "TestDrawn", "FuzzDrawnNodes"},
		search: {"TestDrawn", "FuzzDrawnNodes"},
	} {
		if got, err := s.testsOf(p); err != nil || !slices.Equal(got, want) {
			t.Errorf("%s: got %q, %v\nwant %q", p, got, err, want)
		}
	}
}
