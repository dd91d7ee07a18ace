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

// A new version of Go fails here until somebody has compared its calls with signature.go and
// entry.go.
func TestCallsAreKnown(t *testing.T) {
	if !usesSignatures {
		t.Errorf("direct calls work only with %v, so all calls of libraries use package reflect", callVersions)
	}
}

func TestUnknownVersionUsesReflect(t *testing.T) {
	for goVersion, want := range map[string]bool{
		"go1.27.5": true, "go1.27rc1": true, "go1.27.0 X:nojsonv2": true, "go1.99.0": false, "devel +1a2b3c": false,
	} {
		if got := isCallVersion(goVersion); got != want {
			t.Errorf("isCallVersion(%q) is %v", goVersion, got)
		}
	}
	defer func(uses bool) { usesSignatures = uses }(usesSignatures)
	usesSignatures = false
	if NewSignature(reflect.TypeFor[func()](), nil, nil) != nil || !callsHold() {
		t.Error("an unknown version of Go makes direct calls, or is refused")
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
