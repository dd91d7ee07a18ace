package background

import (
	"context"
	"log/slog"
	"sync"
	"time"
)

// Group holds all goroutines of a node.
type Group struct {
	sync.WaitGroup
	Ctx    context.Context // ends when the node stops
	Cancel context.CancelFunc
}

// NewGroup returns an empty group.
func NewGroup() *Group {
	g := &Group{}
	g.Ctx, g.Cancel = context.WithCancel(context.Background())
	return g
}

// Run starts a goroutine for each function. The functions must return when their context ends.
func (g *Group) Run(loops ...func(context.Context)) {
	for _, loop := range loops {
		g.Go(func() { loop(g.Ctx) })
	}
}

// Sleep waits for d and returns true. If ctx ends earlier, it returns false at once.
func Sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}

// Signal sends on a channel of capacity 1, unless a signal is already pending.
func Signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// Reminder logs a lasting problem: first after RemindAfter, because many problems pass by
// themselves, and then every remindEvery.
type Reminder struct {
	log     *slog.Logger
	message string
	next    time.Time // when the next message is due
}

// Times of a reminder.
const (
	RemindAfter = 3 * time.Second
	remindEvery = time.Minute
)

// NewReminder returns a reminder for a problem that begins now.
func NewReminder(log *slog.Logger, message string) *Reminder {
	return &Reminder{log: log, message: message, next: time.Now().Add(RemindAfter)}
}

// LogIfDue logs the problem if a message is due.
func (r *Reminder) LogIfDue(problem error) {
	if r.Due() {
		r.next = time.Now().Add(remindEvery)
		r.log.Warn(r.message, "because", problem)
	}
}

// Due reports whether LogIfDue would log the problem.
func (r *Reminder) Due() bool { return time.Now().After(r.next) }

// Reset records that the problem has passed, so that the delay RemindAfter begins again.
func (r *Reminder) Reset() { r.next = time.Now().Add(RemindAfter) }
