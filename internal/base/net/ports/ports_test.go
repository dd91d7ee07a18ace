package ports_test

import (
	"net"
	"testing"

	"farm/internal/base/net/ports"
	"farm/internal/base/net/ports/portstest"
)

func TestReserve(t *testing.T) {
	addrs := portstest.Unclaimed(t, 3)
	free, claimed, listening := addrs[0], addrs[1], addrs[2]
	l, err := net.Listen("tcp", listening)
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()

	var a, b ports.Claim
	defer b.Release()
	reserve := func(c *ports.Claim, want string, addrs ...string) {
		t.Helper()
		if taken := c.Reserve(addrs...); taken != want {
			t.Errorf("Reserve(%v) = %q, want %q", addrs, taken, want)
		}
	}
	reserve(&a, "", claimed)
	t.Setenv("TMPDIR", t.TempDir()) // batch systems give each job its own
	reserve(&b, claimed, free, claimed)
	reserve(&b, listening, free, listening)
	reserve(&a, "", free) // the failures have reserved nothing
	a.Release()
	reserve(&b, "", free, claimed)
}
