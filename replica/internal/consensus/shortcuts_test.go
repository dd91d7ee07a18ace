package consensus

import (
	"errors"
	"testing"
	"time"

	"farm/internal/testutil/faketime"
)

func withoutTimeouts(_ int, c *Config) {
	c.HeartbeatTimeout, c.ElectionTimeout, c.LeaderLeaseTimeout = time.Hour, time.Hour, time.Hour
}

func TestCampaign(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		c := newFakeCluster(t, 3, withoutTimeouts)
		first := c.leader()
		_, _, term := first.Leader()
		c.propose(1, 1)
		c.agree(1)

		// A restarted node has not heard from the leader, but cannot depose it.
		late := c.others(first)[0]
		if err := late.Shutdown(); err != nil {
			t.Fatal(err)
		}
		c.start(late)
		late.Campaign()
		c.propose(2, 1)
		c.agree(2)
		for _, m := range c.members {
			if id, _, now := m.Leader(); id != first.config.ID || now != term {
				t.Fatalf("%s follows %s in term %d, not %s in term %d", m.config.ID, id, now, first.config.ID, term)
			}
		}

		c.stop()
		for _, m := range c.members {
			c.start(m)
		}
		first.Campaign()
		if got := c.leader(); got != first {
			t.Errorf("%s leads, not %s", got.config.ID, first.config.ID)
		}
		if got := first.raft.ReloadableConfig(); got.HeartbeatTimeout != time.Hour || got.ElectionTimeout != time.Hour {
			t.Errorf("the timeouts have changed: %+v", got)
		}
	})
}

func TestLeaderThatLeavesStepsDownWithoutMajority(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		c := newFakeCluster(t, 3, withoutTimeouts)
		l := c.leader()
		l.Leave()
		for i, m := range c.others(l) {
			c.propose(uint64(i+1), 1) // the leader still has a majority
			if err := m.Shutdown(); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := l.Propose(withTimeout(t), toyCommand(3, 1)); !errors.Is(err, ErrUnknown) && !errors.Is(err, ErrNotLeader) {
			t.Errorf("a command without a majority: %v", err)
		}
		if role := l.Role(); role != "follower" {
			t.Errorf("the node is a %s", role)
		}
	})
}
