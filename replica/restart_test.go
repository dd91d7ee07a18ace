package replica

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"farm/internal/base/net/ports/portstest"
	"farm/internal/testutil/diskreplay"
	"farm/internal/testutil/tier"
	"farm/replica/internal/consensus"
)

// shortConfig returns the configuration of a cluster of one node, which quickly becomes the
// leader.
func shortConfig(dir, logStore string) Config {
	return Config{Data: dir, LogStore: logStore, Slots: 1, Heartbeat: 50 * time.Millisecond, Logger: slog.New(slog.DiscardHandler)}
}

// startAgain starts a node on a data folder, without its worker. If id is not empty, the node
// must have this ID.
func startAgain(dir, logStore, id string) error {
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	if _, err := Verify(ctx, dir); err != nil && !errors.Is(err, ErrNoNode) {
		return fmt.Errorf("verify: %w", err)
	}
	cfg := shortConfig(dir, logStore)
	if err := cfg.Validate(); err != nil {
		return err
	}
	n := newNode(cfg)
	err := n.becomeMember(ctx)
	if err == nil && id != "" && n.ID() != id {
		err = fmt.Errorf("it is node %s now, it was %s", n.ID(), id)
	}
	return errors.Join(err, n.Stop(ctx))
}

// A crash can interrupt the first start between any two changes of the data folder. The node
// must start again in each case.
func TestFirstStartSurvivesEveryCrash(t *testing.T) {
	tier.Nightly(t)
	tier.NoRace(t, "the test repeats one path with many values")
	for _, kind := range []string{consensus.LogStoreWAL, consensus.LogStoreBoltDB} {
		t.Run(kind, func(t *testing.T) {
			r := diskreplay.Record(t, nil, func(dir string, mark func(string)) error {
				ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
				defer cancel()
				// The copies below run at once, on ports that the system chooses. One that got this
				// port would look like the original.
				cfg, addrs := shortConfig(dir, kind), portstest.Reserve(t, 2)
				cfg.Listen, cfg.Raft = addrs[0], addrs[1]
				n, err := Start(ctx, cfg)
				if err != nil {
					return err
				}
				mark(n.ID())
				return n.Stop(ctx) // an exit could interrupt a write that is already recorded
			})
			var starts errgroup.Group
			starts.SetLimit(8)
			for c := range r.Cuts(t) {
				if c.Torn {
					continue // the tests of the log and the state cover torn writes
				}
				dir, name, id := c.Store(t), c.String(), strings.Join(c.Marks, "")
				starts.Go(func() error {
					if err := startAgain(dir, kind, id); err != nil {
						t.Errorf("%s: %v", name, err)
					}
					return nil
				})
			}
			_ = starts.Wait()
		})
	}
}
