// Package tier lets a test state when it runs. There are three tiers, and each contains the one
// before it, except for the tests that begin with tier.Sample(t):
//
//	make test      go test -short      the quick tests of the core
//	make check     go test             also the tests that begin with tier.Gate(t)
//	make nightly   go test -tags slow  also the tests that begin with tier.Nightly(t)
//
// The build tag only sets a constant, so the gate ("make check") compiles and lints the nightly
// tests too.
package tier

import "testing"

// Gate skips a test under the flag -short. It suits a test that starts real nodes, the go command
// or a browser, or that takes more than about two seconds.
func Gate(t testing.TB) {
	t.Helper()
	if testing.Short() {
		t.Skip("a test of the gate: run it without -short")
	}
}

// Nightly skips a test without the build tag slow. It suits large sizes, long waits, further builds
// of farm, and tests that need root or a server such as Slurm.
func Nightly(t testing.TB) {
	t.Helper()
	if !IsNightly {
		t.Skip("a nightly test: run it with -tags slow")
	}
}

// Sample skips a test in the nightly tier, which has a larger form of the same test.
func Sample(t testing.TB) {
	t.Helper()
	if IsNightly {
		t.Skip("a sample of a nightly test: run it without -tags slow")
	}
}

// NoRace skips a test under the race detector, which would falsify it or make it too slow.
func NoRace(t testing.TB, reason string) {
	t.Helper()
	if IsRace {
		t.Skip("not under the race detector:", reason)
	}
}
