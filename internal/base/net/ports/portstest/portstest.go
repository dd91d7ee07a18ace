// Package portstest reserves ports for tests.
package portstest

import (
	"fmt"
	"testing"

	"farm/internal/base/net/ports"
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

// Unclaimed is like Reserve, for a test whose own code or processes claim the addresses. They lie
// below the random ports, in a block that other calls avoid. n must be below 100.
func Unclaimed(t testing.TB, n int) []string {
	t.Helper()
	const first, block = 8200, 200 // a block also has space for the HTTP ports of local farms
	var marker ports.Claim
	t.Cleanup(marker.Release)
	for base := first; base < ports.Low; base += block {
		addrs := make([]string, 1+n)
		for i := range addrs {
			addrs[i] = fmt.Sprint("127.0.0.1:", base+i)
		}
		// The first port stays claimed and marks the block as taken. The others are only checked.
		// Claim.Reserve returns an address that is in use, or "" on success.
		var rest ports.Claim
		if marker.Reserve(addrs[0]) == "" && rest.Reserve(addrs[1:]...) == "" {
			rest.Release()
			return addrs[1:]
		}
	}
	t.Fatalf("there are no %d free ports between %d and %d", n, first, ports.Low)
	return nil
}
