package tasks

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"farm/internal/api"
	"farm/internal/work/taskopts"
)

// DefaultQueue is the queue of tasks that name none.
const DefaultQueue = "default"

// Unique is a unique key: only one task at a time can hold it, among all queues and handlers.
// Submitting another task with the key returns the existing one, and creates none.
// Submitted.Duplicate, Info.Duplicate and Info.DuplicateSubtasks report that. A call that waits for
// a result returns ErrConflict if the existing task has another handler.
type Unique struct {
	Key string // 1 to 256 bytes; empty: no unique key
	// While is how long the task holds the key. Empty: For if it is set, and otherwise
	// WhileRunning.
	While While
	// For is how long the task holds the key after its submission, whether it has ended or not: at
	// most 366 days.
	For time.Duration
}

// with returns the unique key that results if Handler.With applies the option o to the default u. A
// key without a time and a time without a key complete each other.
func (u Unique) with(o Unique) Unique {
	hasTime := o.While != "" || o.For != 0
	switch {
	case o.Key == "" && hasTime:
		o.Key = u.Key
	case u.Key == "" && !hasTime:
		o.While, o.For = u.While, u.For
	}
	return o
}

// While is how long a task holds its unique key.
type While string

// Values of Unique.While.
const (
	WhileQueued  While = "queued"  // until its first attempt is assigned to a worker
	WhileRunning While = "running" // until it has ended
)

// Rate limits the starts of attempts: Count starts in each period Per, evenly spaced. After a
// pause, up to Burst attempts start at once. The zero value means no limit. Above 50 starts per
// second, the starts of about 20 ms come together.
type Rate struct {
	Count int
	Per   time.Duration
	Burst int // 0 means 1
}

// String returns the rate without its burst, in the format of ParseRate.
func (r Rate) String() string {
	switch r.Per {
	case 0:
		return "none"
	case time.Second:
		return fmt.Sprintf("%d/s", r.Count)
	case time.Minute:
		return fmt.Sprintf("%d/m", r.Count)
	case time.Hour:
		return fmt.Sprintf("%d/h", r.Count)
	}
	return fmt.Sprintf("%d/%v", r.Count, r.Per)
}

// ParseRate parses a rate such as "10/s", "100/m", "5/h", "1000/d" or "1/1m30s". "none" is no
// limit.
func ParseRate(text string) (Rate, error) {
	if text == "none" {
		return Rate{}, nil
	}
	count, per, _ := strings.Cut(text, "/")
	n, err := strconv.Atoi(count)
	if per == "s" || per == "m" || per == "h" || per == "d" {
		per = "1" + per
	}
	period, periodErr := taskopts.ParseDuration(per)
	if err != nil || periodErr != nil || n < 1 || period <= 0 {
		return Rate{}, fmt.Errorf("%w: %q is not a rate; use 10/s, 100/m, 5/h, 1000/d, 1/1m30s or none", ErrInvalid, text)
	}
	return Rate{Count: n, Per: period}, nil
}

// maxQueueLimit is the highest concurrency, rate and burst. The client checks it too, because a
// request has only 32 bits for these numbers.
const maxQueueLimit = 1_000_000

func (r *Rate) message() *api.Rate {
	if r == nil {
		return nil
	}
	return &api.Rate{Count: uint32(r.Count), Period: int64(r.Per), Burst: uint32(r.Burst)}
}

func newRate(r *api.Rate) Rate {
	return Rate{int(r.GetCount()), time.Duration(r.GetPeriod()), int(r.GetBurst())}
}

// Queue describes a queue: a group of tasks with common limits. A queue exists while it has tasks
// or settings; nobody needs to create it.
type Queue struct {
	Name   string
	Paused bool
	// Concurrency is the greatest number of attempts that run at once; 0 is no limit. Rate limits
	// their starts. A retry counts again.
	Concurrency int
	Rate        Rate
	// KeyConcurrency and KeyRate are the same limits for the tasks of each Task.Key.
	KeyConcurrency int
	KeyRate        Rate

	Waiting int // tasks that wait for a worker, a limit, or their turn in a namespace
	Running int
	Delayed int // tasks that wait for their start time
	Limited int // tasks of Waiting that could start but for a limit or the pause
	Parked  int // failed tasks that farm keeps, for Client.Retry or Drop; -1 if an old version of farm founded the cluster and does not count them
	Keys    int // number of keys with unfinished tasks or a rate in effect
	Busiest []QueueKey
	By      string // ID of the token that last changed the settings
}

// QueueKey describes one of the busiest keys of a queue. Client.Queue returns up to 20 of them.
type QueueKey struct {
	Key              string
	Running, Waiting int
}

// QueueChange has new settings for a queue. A nil field keeps the setting. A concurrency or rate of
// zero removes the limit.
type QueueChange struct {
	Paused         *bool
	Concurrency    *int
	Rate           *Rate
	KeyConcurrency *int
	KeyRate        *Rate
}

// Queues returns the queues with unfinished tasks, parked tasks or settings, sorted by name.
func (c *Client) Queues(ctx context.Context) ([]*Queue, error) {
	r, err := c.do(ctx, &api.Call{Op: &api.Call_ListQueues{ListQueues: &api.ListQueues{}}})
	if err != nil {
		return nil, fmt.Errorf("list queues: %w", err)
	}
	var out []*Queue
	for _, q := range r.GetQueues().GetQueues() {
		out = append(out, newQueue(q))
	}
	return out, nil
}

// Queue returns a queue. A queue without tasks and settings is empty.
func (c *Client) Queue(ctx context.Context, name string) (*Queue, error) {
	return c.queue(ctx, "queue "+name, &api.Call{Op: &api.Call_ListQueues{ListQueues: &api.ListQueues{Name: name}}})
}

// SetQueue changes the settings of a queue durably, and returns the queue. New limits apply to new
// starts; running attempts continue.
//
//	c.SetQueue(ctx, "mail", tasks.QueueChange{Concurrency: new(4)})
func (c *Client) SetQueue(ctx context.Context, name string, change QueueChange) (*Queue, error) {
	q := &api.SetQueue{Name: name, Paused: change.Paused, Rate: change.Rate.message(), KeyRate: change.KeyRate.message()}
	for _, n := range []*int{change.Concurrency, change.KeyConcurrency} {
		if n != nil && (*n < 0 || *n > maxQueueLimit) {
			return nil, fmt.Errorf("set queue %s: %w: the concurrency is %d: use 0 to %d", name, ErrInvalid, *n, maxQueueLimit)
		}
	}
	if change.Concurrency != nil {
		q.Concurrency = new(uint32(*change.Concurrency))
	}
	if change.KeyConcurrency != nil {
		q.KeyConcurrency = new(uint32(*change.KeyConcurrency))
	}
	for _, r := range []*Rate{change.Rate, change.KeyRate} {
		if r != nil && (min(r.Count, r.Burst) < 0 || max(r.Count, r.Burst) > maxQueueLimit) {
			return nil, fmt.Errorf("set queue %s: %w: the rate has %d attempts and a burst of %d: use 0 to %d for each", name, ErrInvalid, r.Count, r.Burst, maxQueueLimit)
		}
	}
	return c.queue(ctx, "set queue "+name, &api.Call{Op: &api.Call_SetQueue{SetQueue: q}})
}

// PauseQueue stops the start of further tasks of a queue. Attempts that run, or that a worker has
// already received, continue. Pausing a paused queue has no effect.
func (c *Client) PauseQueue(ctx context.Context, name string) error {
	_, err := c.SetQueue(ctx, name, QueueChange{Paused: new(true)})
	return err
}

// ResumeQueue ends a pause.
func (c *Client) ResumeQueue(ctx context.Context, name string) error {
	_, err := c.SetQueue(ctx, name, QueueChange{Paused: new(false)})
	return err
}

// queue makes a call whose answer is one queue. Its errors begin with the given text.
func (c *Client) queue(ctx context.Context, what string, msg *api.Call) (*Queue, error) {
	r, err := c.do(ctx, msg)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", what, err)
	}
	list := r.GetQueues().GetQueues()
	if len(list) != 1 {
		return nil, fmt.Errorf("%s: %w: the node answered with %d queues", what, ErrUnavailable, len(list))
	}
	return newQueue(list[0]), nil
}

func newQueue(q *api.Queue) *Queue {
	out := &Queue{Name: q.GetName(), Paused: q.GetPaused(), Concurrency: int(q.GetConcurrency()), Rate: newRate(q.GetRate()),
		KeyConcurrency: int(q.GetKeyConcurrency()), KeyRate: newRate(q.GetKeyRate()),
		Waiting: int(q.GetWaiting()), Running: int(q.GetRunning()), Delayed: int(q.GetDelayed()), Limited: int(q.GetLimited()), Keys: int(q.GetKeys()), Parked: -1, By: q.GetBy()}
	if q.Parked != nil {
		out.Parked = int(q.GetParked())
	}
	for _, k := range q.GetBusiest() {
		out.Busiest = append(out.Busiest, QueueKey{k.Key, int(k.Running), int(k.Waiting)})
	}
	return out
}
