package chaos

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"farm/tasks"
)

// This file has the faults in which a node stops answering but keeps its connections open: its
// process is frozen, or all its data is held back. It also has the meter for the pauses that such
// faults cause.

// gapNamespaces is the number of namespaces that run cells all the time. It is large enough
// that the workers of all nodes hold some of them.
const gapNamespaces = 6

// gapMeter runs short cells in several namespaces, one after the other in each. It measures the
// longest time between the ends of two cells of a namespace.
type gapMeter struct {
	cancel context.CancelFunc
	done   sync.WaitGroup

	mu   sync.Mutex
	last [gapNamespaces]time.Time     // end of the last cell
	gap  [gapNamespaces]time.Duration // longest time since begin
}

func startGapMeter(ctx context.Context, l *load) *gapMeter {
	s := &gapMeter{}
	ctx, s.cancel = context.WithCancel(ctx)
	for i := range gapNamespaces {
		t := l.withEngine(tasks.Task{Namespace: fmt.Sprint("steady-", i), Source: "1"})
		c := l.clients[i%len(l.clients)]
		s.done.Go(func() {
			for ctx.Err() == nil {
				if _, err := c.Run(ctx, t); err == nil {
					s.ended(i)
				}
			}
		})
	}
	return s
}

func (s *gapMeter) ended(i int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	s.gap[i] = max(s.gap[i], now.Sub(s.last[i]))
	s.last[i] = now
}

// begin waits until a cell has ended in each namespace, and then restarts the measurement.
func (s *gapMeter) begin(ctx context.Context) error {
	begun := time.Now()
	err := poll(ctx, func() (bool, error) {
		s.mu.Lock()
		defer s.mu.Unlock()
		for _, t := range s.last {
			if t.Before(begun) {
				return false, nil
			}
		}
		return true, nil
	})
	s.mu.Lock()
	defer s.mu.Unlock()
	s.gap = [gapNamespaces]time.Duration{}
	return err
}

// longest returns the longest time since begin in which no cell of a namespace ended.
func (s *gapMeter) longest() (most time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range s.gap {
		most = max(most, s.gap[i], time.Since(s.last[i]))
	}
	return most
}

func (s *gapMeter) stop() {
	s.cancel()
	s.done.Wait()
}

const (
	silence     = 6 * time.Second // longer than the lease of workers and an election together
	silenceCell = 9 * time.Second // duration of the cells that run during the silence
)

// checkSilence starts cells on the node n and on others, and calls the function silence, which
// makes n silent for a while. Only the cells of n may run again and have the lost worker as a
// cause.
func (x *run) checkSilence(ctx context.Context, n *node, silence func() (string, error)) (string, error) {
	var cells []*tasks.Submitted
	on := map[string]string{} // node ID by task ID
	nodes := map[string]bool{}
	var err error
	for err == nil && (!nodes[n.id] || len(nodes) < 2) { // until cells run on n and on another node
		var h *tasks.Submitted
		h, err = x.load.clients[0].Submit(ctx, x.load.withEngine(tasks.Task{Source: fmt.Sprintf("import \"time\"\ntime.Sleep(%d)", silenceCell), Retries: payRetries}))
		if err != nil {
			break
		}
		cells = append(cells, h)
		err = x.waitUntil(ctx, "a cell runs", func() bool {
			i, err := h.Get(ctx)
			if err != nil || i.State != tasks.Running {
				return false
			}
			on[h.ID], nodes[i.Worker] = i.Worker, true
			return true
		})
	}
	if err == nil {
		err = sleep(ctx, longTask) // so that all attempts have started
	}
	if err != nil {
		return "", err
	}
	evidence, err := silence()
	if err != nil {
		return "", err
	}
	again := 0
	for _, h := range cells {
		i, err := h.Wait(ctx)
		if err != nil {
			return "", fmt.Errorf("task %s: %w", h.ID, err)
		}
		// A cell of another node may have the loss of n as a cause too: a healthy worker can return
		// the cell before it starts, and n can then receive it.
		otherCause := func(cause string) bool { return !strings.Contains(cause, "worker "+n.id+" was lost") }
		switch {
		case on[h.ID] == n.id && i.Attempt > 1:
			again++
		case on[h.ID] != n.id && slices.ContainsFunc(i.Causes, otherCause):
			x.violate(promiseBlame, "only %s was silent, but task %s on %s has attempt %d and causes %q", n.id, h.ID, on[h.ID], i.Attempt, i.Causes)
		}
	}
	if again == 0 {
		return "", fmt.Errorf("no cell of %s ran again", n.id)
	}
	return fmt.Sprintf("%s; %d of its cells ran again", evidence, again), nil
}

func (x *run) freeze(ctx context.Context, n *node) (string, error) {
	return x.checkSilence(ctx, n, func() (string, error) {
		return x.pause(ctx, n, silence, func() error { return x.awaitAcknowledgement(ctx, x.history.nextAck()) })
	})
}

func (x *run) silence(ctx context.Context, n *node) (string, error) {
	return x.checkSilence(ctx, n, func() (string, error) {
		from, to := x.linksOf(n)
		acked := x.history.nextAck()
		x.cluster.net.set(rule{cut: true}, append(append(from, to...), link{client, n.id}, link{n.id, client})...)
		defer x.cluster.net.heal()
		return fmt.Sprintf("%s was disconnected for %v", n.id, silence), errors.Join(x.awaitAcknowledgement(ctx, acked), sleep(ctx, silence))
	})
}

func freezeLeader(ctx context.Context, x *run, _ *rand.Rand) (string, error) {
	n, err := x.awaitLeader(ctx)
	if err != nil {
		return "", err
	}
	return x.freeze(ctx, n)
}

func freezeNode(ctx context.Context, x *run, r *rand.Rand) (string, error) {
	n, err := x.cluster.follower(ctx, r.IntN)
	if err != nil {
		return "", err
	}
	return x.freeze(ctx, n)
}

func silenceLeader(ctx context.Context, x *run, _ *rand.Rand) (string, error) {
	n, err := x.awaitLeader(ctx)
	if err != nil {
		return "", err
	}
	return x.silence(ctx, n)
}

func silenceNode(ctx context.Context, x *run, r *rand.Rand) (string, error) {
	n, err := x.cluster.follower(ctx, r.IntN)
	if err != nil {
		return "", err
	}
	return x.silence(ctx, n)
}
