package conn

import (
	"context"
	"sync"
)

// maxDials is the number of connections that the clients of one process open to one address at the
// same time. Hundreds of simultaneous handshakes would all be so slow that they time out, and begin
// again.
const maxDials = 32

// dialQueues holds a queue of dials for each address to which a client of this process is
// connecting.
var dialQueues = struct {
	sync.Mutex
	byAddress map[string]*dialQueue
}{byAddress: map[string]*dialQueue{}}

type dialQueue struct {
	turns chan struct{} // holds a token for each running dial
	users int           // running and waiting dials
}

// AwaitDialTurn waits until the caller may connect to an address, or until ctx ends. The caller
// must then call done.
func AwaitDialTurn(ctx context.Context, addr string) (done func()) {
	dialQueues.Lock()
	queue := dialQueues.byAddress[addr]
	if queue == nil {
		queue = &dialQueue{turns: make(chan struct{}, maxDials)}
		dialQueues.byAddress[addr] = queue
	}
	queue.users++
	dialQueues.Unlock()
	leave := func() {
		dialQueues.Lock()
		defer dialQueues.Unlock()
		queue.users--
		if queue.users == 0 {
			delete(dialQueues.byAddress, addr)
		}
	}
	select {
	case queue.turns <- struct{}{}:
		return func() {
			<-queue.turns
			leave()
		}
	case <-ctx.Done():
		return leave
	}
}
