package conn

import (
	"context"
	"sync"
)

// maxDials is the number of connections that the clients of one process open to one address at the
// same time. Hundreds of simultaneous handshakes would all be so slow that they time out, and begin
// again.
const maxDials = 32

// dialLines holds a queue of dials for each address to which a client of this process is
// connecting.
var dialLines = struct {
	sync.Mutex
	byAddress map[string]*dialLine
}{byAddress: map[string]*dialLine{}}

type dialLine struct {
	turns chan struct{} // holds a token for each running dial
	users int           // running and waiting dials
}

// AwaitDialTurn waits until the caller may connect to an address, or until ctx ends. The caller
// must then call done.
func AwaitDialTurn(ctx context.Context, addr string) (done func()) {
	dialLines.Lock()
	line := dialLines.byAddress[addr]
	if line == nil {
		line = &dialLine{turns: make(chan struct{}, maxDials)}
		dialLines.byAddress[addr] = line
	}
	line.users++
	dialLines.Unlock()
	leave := func() {
		dialLines.Lock()
		defer dialLines.Unlock()
		line.users--
		if line.users == 0 {
			delete(dialLines.byAddress, addr)
		}
	}
	select {
	case line.turns <- struct{}{}:
		return func() { <-line.turns; leave() }
	case <-ctx.Done():
		return leave
	}
}
