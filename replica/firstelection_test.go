package replica

import (
	"sync"
	"testing"
	"time"

	"farm/internal/testutil/faketime"
)

// No timeout of raft ends during this test, so only the nodes themselves can start the elections.
func TestNodesThatStartTogetherElectAtOnce(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		c := newFakeCluster(t)
		for i := range c.cfg {
			c.cfg[i].Heartbeat = time.Hour
		}
		c.startAll()
		first := c.leader()
		for i := range c.nodes {
			c.stop((first + 1 + i) % len(c.nodes)) // the leader is the last, and must not wait for its lease
		}

		// The nodes wait for each other before they look for a leader, also on a busy machine.
		var listening sync.WaitGroup
		listening.Add(len(c.cfg))
		for i := range c.cfg {
			c.cfg[i].OnListen = func() {
				listening.Done()
				listening.Wait()
			}
		}
		c.startAll()
		c.leader()
	})
}
