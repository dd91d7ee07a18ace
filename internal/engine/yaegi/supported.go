package yaegi

import (
	"fmt"
	"io"
	"reflect"
	"runtime/debug"
	"strings"
	"sync"
	"time"

	"github.com/traefik/yaegi/interp"
)

// A user's module can select another yaegi than farm's go.mod, and later releases run some code
// wrongly without an error. A version number says nothing about a fork or a future release, and a
// binary may not know it. So this file asks the linked interpreter itself.

const (
	modulePath  = "github.com/traefik/yaegi"
	goodVersion = "v0.16.1" // the version in go.mod
)

// probe is the body of a function that returns true in Go.
type probe struct{ subject, body string }

// probes has a case for each kind of code in TestUpgradeOfYaegiKeepsResults, which the rewriting of
// cells leaves to the interpreter. Each probe must end on a wrong interpreter too.
var probes = []probe{
	{"a loop with an empty body", `for i := 0; i < 3; i++ {}; return true`},
	{"a range with an empty body", `for range []int{1, 2} {}; return true`},
	{"a range with a blank value", `n := 0; for i, _ := range []int{10, 20, 30} { n += i }; return n == 3`},
	{"two assignments to _", `one := func() int { return 1 }; text := func() string { return "a" }; _ = one(); _ = text(); return true`},
	{"continue with a label", `n := 0; outer: for i := 0; i < 6; i++ { for { n++; i++; continue outer } }; return n == 3`},
	{"a loop with two variables", `n := 0; for i, j := 0, 5; i < j; i++ { j--; i++; n = 10*n + i }; return n == 13`},
	{"an embedded type with methods", `return native.HasString(struct{ native.Duration }{1})`},
}

// Supported returns an error if the yaegi in this binary has a fault that would give wrong results.
func Supported() error { return checkInterpreter() }

var checkInterpreter = sync.OnceValue(func() error { return checkProbes(probes) })

// checkProbes returns an error for the first probe that fails.
func checkProbes(list []probe) error {
	for _, p := range list {
		if !p.passes() {
			info, _ := debug.ReadBuildInfo()
			return fmt.Errorf("this worker was built with %s, which runs %s wrongly; "+
				"build farm again after \"go get %s@%s\", without a replace directive for yaegi, or use --engine vm in a new namespace",
				describeYaegi(info), p.subject, modulePath, goodVersion)
		}
	}
	return nil
}

func (p probe) passes() (ok bool) {
	defer func() { ok = recover() == nil && ok }()
	interpreter := interp.New(interp.Options{Stdin: strings.NewReader(""), Stdout: io.Discard, Stderr: io.Discard, SourcecodeFilesystem: emptyFS{}})
	err := interpreter.Use(interp.Exports{"native/native": {
		"Duration":  reflect.ValueOf((*time.Duration)(nil)),
		"HasString": reflect.ValueOf(hasString),
	}})
	if err != nil {
		return false
	}
	if _, err := interpreter.Eval("package main\nimport \"native\"\nfunc probe() bool { " + p.body + " }"); err != nil {
		return false
	}
	result, err := interpreter.Eval("probe()")
	return err == nil && result.Bool()
}

func hasString(v any) bool {
	_, ok := v.(fmt.Stringer)
	return ok
}

// describeYaegi names the yaegi of a build, whose information can be nil.
func describeYaegi(info *debug.BuildInfo) string {
	if info == nil {
		return "a yaegi"
	}
	for _, module := range info.Deps {
		switch {
		case module.Path != modulePath:
		case module.Replace != nil:
			return "yaegi from " + module.Replace.Path + " " + module.Replace.Version
		default:
			return "yaegi " + module.Version
		}
	}
	return "a yaegi"
}
