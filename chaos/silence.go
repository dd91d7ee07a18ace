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

	mu         sync.Mutex
	lastEnd    [gapNamespaces]time.Time     // end of the last cell
	longestGap [gapNamespaces]time.Duration // since the last restart
}

func startGapMeter(ctx context.Context, l *loadGenerator) *gapMeter {
	m := &gapMeter{}
	ctx, m.cancel = context.WithCancel(ctx)
	for i := range gapNamespaces {
		t := l.withEngine(tasks.Task{Namespace: fmt.Sprint("steady-", i), Source: "1"})
		client := l.clients[i%len(l.clients)]
		m.done.Go(func() {
			for ctx.Err() == nil {
				if _, err := client.Run(ctx, t); err == nil {
					m.recordCellEnd(i)
				}
			}
		})
	}
	return m
}

func (m *gapMeter) recordCellEnd(i int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := time.Now()
	m.longestGap[i] = max(m.longestGap[i], now.Sub(m.lastEnd[i]))
	m.lastEnd[i] = now
}

// restart waits until a cell has ended in each namespace, and then restarts the measurement.
func (m *gapMeter) restart(ctx context.Context) error {
	begun := time.Now()
	err := poll(ctx, func() (bool, error) {
		m.mu.Lock()
		defer m.mu.Unlock()
		for _, t := range m.lastEnd {
			if t.Before(begun) {
				return false, nil
			}
		}
		return true, nil
	})
	m.mu.Lock()
	defer m.mu.Unlock()
	m.longestGap = [gapNamespaces]time.Duration{}
	return err
}

// longest returns the longest time since the last restart in which no cell of a namespace ended.
func (m *gapMeter) longest() (most time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for i := range m.longestGap {
		most = max(most, m.longestGap[i], time.Since(m.lastEnd[i]))
	}
	return most
}

func (m *gapMeter) stop() {
	m.cancel()
	m.done.Wait()
}

const (
	silenceDuration     = 6 * time.Second // longer than the lease of workers and an election together
	silenceCellDuration = 9 * time.Second // duration of the cells that run during the silence
)

// checkSilence starts cells on the node n and on others, and calls makeSilent, which makes n silent
// for a while. Only the cells of n may run again and have the lost worker as a cause.
func (h *harness) checkSilence(ctx context.Context, n *node, makeSilent func() (string, error)) (string, error) {
	var cells, surplus []*tasks.Submitted
	nodeOfTask := map[string]string{}
	busyNodes := map[string]bool{}               // the IDs of the nodes that run a cell
	for !busyNodes[n.id] || len(busyNodes) < 2 { // until cells run on n and on another node
		source := fmt.Sprintf("import \"time\"\ntime.Sleep(%d)", silenceCellDuration)
		task, err := h.client().Submit(ctx, h.load.withEngine(tasks.Task{Source: source, Retries: ampleRetries}))
		if err != nil {
			return "", err
		}
		err = h.waitUntil(ctx, "a cell runs", func() bool {
			info, err := task.Get(ctx)
			if err != nil || info.State != tasks.Running {
				return false
			}
			nodeOfTask[task.ID] = info.Worker
			return true
		})
		if err != nil {
			return "", err
		}
		if worker := nodeOfTask[task.ID]; busyNodes[worker] {
			surplus = append(surplus, task)
		} else {
			busyNodes[worker] = true
			cells = append(cells, task)
		}
	}
	// Each node keeps one cell. If n is busy, the cells can fill all other slots before n gets one.
	// Its cell could then start nowhere else, and would continue its first attempt when n returns.
	for _, task := range surplus {
		if _, err := task.Cancel(ctx); err != nil {
			return "", err
		}
	}
	if err := sleep(ctx, longTaskDuration); err != nil { // so that all attempts have started
		return "", err
	}
	evidence, err := makeSilent()
	if err != nil {
		return "", err
	}
	reruns := 0
	for _, task := range cells {
		info, err := task.Wait(ctx)
		if err != nil {
			return "", fmt.Errorf("task %s: %w", task.ID, err)
		}
		// A cell of another node may have the loss of n as a cause too: a healthy worker can return
		// the cell before it starts, and n can then receive it.
		otherCause := func(cause string) bool { return !strings.Contains(cause, "worker "+n.id+" was lost") }
		switch {
		case nodeOfTask[task.ID] == n.id && info.Attempt > 1:
			reruns++
		case nodeOfTask[task.ID] != n.id && slices.ContainsFunc(info.Causes, otherCause):
			h.violate(promiseBlame, "only %s was silent, but task %s on %s has attempt %d and causes %q", n.id, task.ID, nodeOfTask[task.ID], info.Attempt, info.Causes)
		}
	}
	if reruns == 0 {
		return "", fmt.Errorf("no cell of %s ran again", n.id)
	}
	return fmt.Sprintf("%s; %d of its cells ran again", evidence, reruns), nil
}

// freeze makes a node silent by stopping its process.
func (h *harness) freeze(ctx context.Context, n *node) (string, error) {
	return h.checkSilence(ctx, n, func() (string, error) {
		return h.pause(ctx, n, silenceDuration, func() error { return h.awaitAcknowledgement(ctx, h.history.nextAck()) })
	})
}

// silence makes a node silent by holding back all its data, also that of clients.
func (h *harness) silence(ctx context.Context, n *node) (string, error) {
	return h.checkSilence(ctx, n, func() (string, error) {
		from, to := h.linksOf(n)
		acked := h.history.nextAck()
		h.cluster.net.setRule(linkRule{cut: true}, append(append(from, to...), link{clientEndpoint, n.id}, link{n.id, clientEndpoint})...)
		defer h.cluster.net.heal()
		return fmt.Sprintf("%s was disconnected for %v", n.id, silenceDuration), errors.Join(h.awaitAcknowledgement(ctx, acked), sleep(ctx, silenceDuration))
	})
}

func freezeLeader(ctx context.Context, h *harness, _ *rand.Rand) (string, error) {
	n, err := h.awaitLeader(ctx)
	if err != nil {
		return "", err
	}
	return h.freeze(ctx, n)
}

func freezeNode(ctx context.Context, h *harness, r *rand.Rand) (string, error) {
	n, err := h.cluster.follower(ctx, r.IntN)
	if err != nil {
		return "", err
	}
	return h.freeze(ctx, n)
}

func silenceLeader(ctx context.Context, h *harness, _ *rand.Rand) (string, error) {
	n, err := h.awaitLeader(ctx)
	if err != nil {
		return "", err
	}
	return h.silence(ctx, n)
}

func silenceNode(ctx context.Context, h *harness, r *rand.Rand) (string, error) {
	n, err := h.cluster.follower(ctx, r.IntN)
	if err != nil {
		return "", err
	}
	return h.silence(ctx, n)
}
