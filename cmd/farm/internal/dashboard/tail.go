package dashboard

import (
	"context"
	"strings"
	"sync"
	"time"

	"farm/tasks"
)

const (
	maxTails = 32               // running tasks whose output an account follows
	tailIdle = 10 * time.Second // time after which a tail without readers ends
)

// tailSet follows the output of the running tasks that pages show. The zero value is empty.
type tailSet struct {
	mu     sync.Mutex
	byTask map[string]*outputTail
}

// outputTail is the newest output of an attempt.
type outputTail struct {
	idle    *time.Timer // ends the tail after tailIdle; each reader resets it
	attempt int
	text    []byte
	cut     bool // the beginning is missing
}

// liveOutput returns the known output of a running task, and starts to follow it if necessary.
func (a *account) liveOutput(task *tasks.Info) string {
	a.tails.mu.Lock()
	defer a.tails.mu.Unlock()
	tail := a.tails.byTask[task.ID]
	if tail == nil {
		if len(a.tails.byTask) >= maxTails {
			return "(Too many pages follow running tasks. Close some of them.)"
		}
		if a.tails.byTask == nil {
			a.tails.byTask = map[string]*outputTail{}
		}
		ctx, cancel := context.WithCancel(a.ctx)
		tail = &outputTail{idle: time.AfterFunc(tailIdle, cancel)}
		a.tails.byTask[task.ID] = tail
		go a.tails.follow(ctx, a.client, task.ID, tail)
	}
	tail.idle.Reset(tailIdle)
	text := strings.ToValidUTF8(string(tail.text), "\uFFFD")
	switch {
	case tail.attempt != task.Attempt: // no output of this attempt has arrived
		return ""
	case tail.cut:
		return "…" + text
	}
	return text
}

// follow fills a tail until the task or ctx ends. After an error, the next reader starts again.
func (s *tailSet) follow(ctx context.Context, c *tasks.Client, id string, t *outputTail) {
	for event, err := range c.Watch(ctx, id) {
		if err != nil {
			break
		}
		if event.Output != nil {
			s.mu.Lock()
			t.add(event.Output)
			s.mu.Unlock()
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.byTask, id)
}

func (t *outputTail) add(o *tasks.Output) {
	if o.Attempt != t.attempt {
		t.attempt, t.text, t.cut = o.Attempt, nil, false
	}
	t.text = append(t.text, o.Data...)
	if len(t.text) > maxText {
		t.text, t.cut = t.text[len(t.text)-maxText:], true
	}
}
