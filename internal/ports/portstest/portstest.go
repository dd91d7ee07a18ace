// Package portstest reserves ports for tests.
package portstest

import (
	"testing"

	"farm/internal/ports"
)

// Reserve returns n addresses on which nothing listens. No other test or local farm gets them until
// the test ends.
func Reserve(t testing.TB, n int) []string {
	t.Helper()
	var claim ports.Claim
	t.Cleanup(claim.Release)
	addrs, err := claim.ReserveAny(n)
	if err != nil {
		t.Fatal(err)
	}
	return addrs
}
