package rtype

import (
	"reflect"
	"runtime"
	"strings"
	"testing"
)

func TestAssumptionsHold(t *testing.T) {
	if err := checkProcessor(); err != nil {
		t.Skip(err)
	}
	for _, a := range assumptions {
		if !a.holds() {
			t.Fatalf("%s differ in %s", a.subject, runtime.Version())
		}
	}
}

// A check can also panic or read invalid memory in another Go version.
func TestFailedAssumption(t *testing.T) {
	for subject, holds := range map[string]func() bool{
		"false things":     func() bool { return false },
		"panicking things": func() bool { panic("no") },
		"faulting things":  func() bool { return *As[bool](ToPointer(1 << 12)) },
	} {
		err := checkAssumptions([]assumption{{"true things", func() bool { return true }}, {subject, holds}})
		for _, want := range []string{runtime.Version(), subject, "GOTOOLCHAIN="} {
			if err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%s: the error %v lacks %q", subject, err, want)
			}
		}
	}
}

// TestWrongSizeIsFound gives map types the size that they have in no Go version.
func TestWrongSizeIsFound(t *testing.T) {
	if err := Supported(); err != nil {
		t.Skip(err)
	}
	sizes := headSizes()
	defer func(size uintptr) { sizes[reflect.Map] = size }(sizes[reflect.Map])
	sizes[reflect.Map] = 0
	if err := checkAssumptions(assumptions); err == nil || !strings.Contains(err.Error(), "the sizes of run-time types") {
		t.Errorf("got %v", err)
	}
}

func BenchmarkCheck(b *testing.B) {
	for b.Loop() {
		if err := checkAssumptions(assumptions); err != nil {
			b.Fatal(err)
		}
	}
}
