package replica

import (
	"context"
	"log/slog"
	"sync"
	"time"
)

// group holds all goroutines of a node.
type group struct {
	sync.WaitGroup
	ctx    context.Context // ends when the node stops
	cancel context.CancelFunc
}

// newGroup returns an empty group.
func newGroup() *group {
	g := &group{}
	g.ctx, g.cancel = context.WithCancel(context.Background())
	return g
}

// run starts a goroutine for each function. The functions must return when their context ends.
func (g *group) run(loops ...func(context.Context)) {
	for _, loop := range loops {
		g.Go(func() { loop(g.ctx) })
	}
}

// sleep waits for d and returns true. If ctx ends earlier, it returns false at once.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}

// signal puts a token into a channel of capacity 1, if it is empty.
func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// reminder logs a lasting problem: first after remindAfter, because many problems pass by
// themselves, and then every remindEvery.
type reminder struct {
	log     *slog.Logger
	message string
	next    time.Time
}

// Times of a reminder.
const (
	remindAfter = 3 * time.Second
	remindEvery = time.Minute
)

// newReminder returns a reminder for a problem that begins now.
func newReminder(log *slog.Logger, message string) *reminder {
	return &reminder{log, message, time.Now().Add(remindAfter)}
}

// say logs the problem if a message is due.
func (r *reminder) say(problem error) {
	if r.due() {
		r.next = time.Now().Add(remindEvery)
		r.log.Warn(r.message, "because", problem)
	}
}

// due reports whether say would log the problem.
func (r *reminder) due() bool { return time.Now().After(r.next) }

// over records that the problem has passed.
func (r *reminder) over() { r.next = time.Now().Add(remindAfter) }
