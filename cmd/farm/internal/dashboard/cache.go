package dashboard

import (
	"context"
	"sync"
	"time"
)

const (
	maxAnswers = 512 // answers that an account keeps

	shortTTL = 1500 * time.Millisecond // lifetime of an answer about the present
	longTTL  = time.Minute             // lifetime of an answer whose key contains its version
)

// answerCache lets the pages of a token share answers of the farm. The zero value is empty.
type answerCache struct {
	mu    sync.Mutex
	byKey map[string]*cachedAnswer
}

type cachedAnswer struct {
	ready chan struct{} // closed when value and err are set
	value any
	err   error
}

// cached returns the result of ask, which runs once for all callers with the same key. A result
// without an error is kept for lifetime. Callers must not change it.
func cached[T any](ctx context.Context, a *account, key string, lifetime time.Duration, ask func(context.Context) (T, error)) (value T, err error) {
	answer, isNew := a.answers.reserve(key)
	if isNew {
		go func() {
			ctx, cancel := context.WithTimeout(a.ctx, loadTimeout) // the first caller can leave before the others
			defer cancel()
			answer.err = catchPanic(func() (err error) {
				answer.value, err = ask(ctx)
				return err
			})
			if answer.err != nil {
				a.answers.remove(key, answer.ready)
			} else {
				ready := answer.ready // the timer must not keep a value that the cache has dropped
				time.AfterFunc(lifetime/speedup, func() { a.answers.remove(key, ready) })
			}
			close(answer.ready)
		}()
	}
	select {
	case <-answer.ready:
		value, _ = answer.value.(T)
		return value, answer.err
	case <-ctx.Done():
		return value, ctx.Err()
	}
}

// reserve returns the answer for a key. If isNew is true, the caller must fill the answer and close
// its channel. A full cache starts again empty.
func (c *answerCache) reserve(key string) (answer *cachedAnswer, isNew bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	answer = c.byKey[key]
	if answer != nil {
		return answer, false
	}
	if c.byKey == nil || len(c.byKey) >= maxAnswers {
		c.byKey = map[string]*cachedAnswer{}
	}
	answer = &cachedAnswer{ready: make(chan struct{})}
	c.byKey[key] = answer
	return answer, true
}

// remove removes the answer with the channel ready, unless a newer one has replaced it.
func (c *answerCache) remove(key string, ready chan struct{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if answer := c.byKey[key]; answer != nil && answer.ready == ready {
		delete(c.byKey, key)
	}
}

// clear removes all answers, so that users see the effect of their actions.
func (c *answerCache) clear() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.byKey = nil
}
