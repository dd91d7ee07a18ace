package warning

import (
	"context"
	"sync"
)

// Some warnings need a question to the farm after a request, such as whether failed messages to a
// removed namespace remain. A command for a thousand namespaces should ask once, and not a thousand
// times.

// Inquiry asks the farm about some subjects, such as namespaces, and tells its warnings about them.
type Inquiry func(ctx context.Context, subjects []string)

type batchKey struct{}

// Batch gathers the subjects of many requests of one kind, so that a single inquiry serves them
// all. The zero value is empty.
type Batch struct {
	mu       sync.Mutex
	inquiry  Inquiry
	subjects map[string]bool
}

// Gather returns a context whose requests leave their inquiry to Flush.
func (b *Batch) Gather(ctx context.Context) context.Context {
	return context.WithValue(ctx, batchKey{}, b)
}

// Flush makes one inquiry about the gathered subjects that are in the given list, in its order.
// The requests must have returned.
func (b *Batch) Flush(ctx context.Context, subjects []string) {
	var named []string
	for _, subject := range subjects {
		if b.subjects[subject] {
			named = append(named, subject)
			delete(b.subjects, subject)
		}
	}
	if len(named) > 0 {
		b.inquiry(ctx, named)
	}
}

// Inquire adds a subject to the context's Batch. Without a Batch, it makes the inquiry at once, but
// only if somebody will show the warnings (see To).
func Inquire(ctx context.Context, subject string, inquiry Inquiry) {
	b, _ := ctx.Value(batchKey{}).(*Batch)
	switch {
	case b != nil:
		b.add(subject, inquiry)
	case Wanted(ctx):
		inquiry(ctx, []string{subject})
	}
}

func (b *Batch) add(subject string, inquiry Inquiry) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.subjects == nil {
		b.subjects = map[string]bool{}
	}
	b.inquiry = inquiry // all requests of a batch have the same
	b.subjects[subject] = true
}
