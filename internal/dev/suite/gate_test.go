package main

import (
	"os"
	"path"
	"path/filepath"
	"slices"
	"testing"
)

// testsByPackage returns farm's own tests of a part.
func testsByPackage(t *testing.T, p part) map[string][]string {
	t.Helper()
	packages, err := newPlan(p)
	if err != nil {
		t.Fatal(err)
	}
	tests := map[string][]string{}
	for _, pkg := range packages {
		tests[pkg.ImportPath] = pkg.Tests
	}
	return tests
}

// A renamed test or package must not leave or enter the gate unnoticed.
//
//farm:long
func TestTablesNameExistingTests(t *testing.T) {
	t.Chdir("../../..")
	inGate, inRest := testsByPackage(t, gate), testsByPackage(t, rest)
	inShort := testsByPackage(t, short)
	for _, pkg := range corePackages {
		if len(inShort[pkg]) == 0 {
			t.Errorf("the part short has no test of %s", pkg)
		}
	}
	inExact, inOuter := testsByPackage(t, exact), testsByPackage(t, outer)
	for pkg, c := range exactChoices {
		if len(inExact[pkg]) < max(1, len(c.only)) {
			t.Errorf("the part exact has only %q of %s", inExact[pkg], pkg)
		}
	}
	for pkg, left := range leftOut {
		for _, name := range left {
			_, err := os.Stat(filepath.Join(path.Base(pkg), name))
			if err != nil && !slices.Contains(slices.Concat(inExact[pkg], inOuter[pkg]), name) {
				t.Errorf("%s is neither a file of %s nor one of its tests in the parts exact and outer", name, pkg)
			}
		}
	}
	for pkg, c := range gateChoices {
		for _, test := range c.only {
			if !slices.Contains(inGate[pkg], test) {
				t.Errorf("the gate lacks %s of %s", test, pkg)
			}
		}
		for _, test := range c.except {
			if slices.Contains(inGate[pkg], test) || !slices.Contains(inRest[pkg], test) {
				t.Errorf("%s of %s is not left to the part rest", test, pkg)
			}
		}
	}
}
