package compat

import (
	"context"
	"log/slog"
	"strings"
	"testing"

	"farm/api"
	"farm/internal/base/net/slowlink/slowlinktest"
	"farm/internal/dev/released"
	"farm/internal/leaderstream/uplink"
	"farm/scheduler"
)

// logLines passes on the lines of a log, and drops those for which it has no space.
type logLines chan string

func (l logLines) Write(line []byte) (int, error) {
	select {
	case l <- string(line):
	default:
	}
	return len(line), nil
}

// A worker that reaches only a follower says why it waits, and connects after the last upgrade.
func TestRelayWaitsForTheUpgrade(t *testing.T) {
	m := startMixed(t, released.Level3)
	m.lead(oldNode)
	addrs, wall := m.nodes.Addrs(), slowlinktest.NewWall(t, slowlinktest.TCP{})
	newLink := func(node int, log logLines) *uplink.Link {
		for _, addr := range addrs {
			wall.Refuse(addr)
		}
		wall.Open(addrs[node])
		return uplink.New(uplink.Config{Worker: "far", Join: addrs[node : node+1], Level: scheduler.NewestLevel, Log: slog.New(slog.NewTextHandler(log, nil))})
	}
	for node, reason := range map[int]string{oldNode + 1: "it runs an older version of farm", newNode: "nodes relay from feature level 4"} {
		ctx, cancel := context.WithCancel(m.ctx)
		log := make(logLines, 100)
		link := newLink(node, log)
		go func() {
			defer cancel()
			for ctx.Err() == nil {
				select {
				case line := <-log:
					if strings.Contains(line, reason) {
						return
					}
				case <-ctx.Done():
				}
			}
		}()
		_, err := link.Dial(ctx)
		if err == nil || ctx.Err() == nil || m.ctx.Err() != nil {
			t.Fatalf("the worker at %s has not waited with the reason %q: %v", m.describe(node), reason, err)
		}
	}
	for _, addr := range addrs {
		wall.Open(addr)
	}
	m.upgradeAll()
	s, err := newLink((m.leader()+1)%len(addrs), nil).Dial(m.ctx)
	m.must(err)
	m.must(s.Send(&api.FromWorker{Hello: &api.Hello{Worker: "far", Incarnation: 1, Slots: 1}}))
	_, err = s.Recv()
	m.must(err)
}
