package tasks

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"farm/internal/api"
	"farm/internal/base/text"
	"farm/internal/base/text/plainjson"
	"farm/internal/value/gotypes"
	"farm/tasks/internal/conn"
)

const (
	// MaxTxBytes is the greatest size of the values that one Tx sets, with their names.
	MaxTxBytes = 512 << 10
	// maxRerunPause is the longest pause before a function of Update or Read runs again.
	maxRerunPause = 100 * time.Millisecond
)

// Tx is a transaction over the variables of several namespaces. All its reads see one state of the
// farm, and all its writes take effect together. It is safe for concurrent use.
type Tx struct {
	ctx      context.Context
	readOnly bool
	attempt  *liveAttempt // nil in the transaction of a client

	// A worker uses these fields with its agent's lock held, so they must not need mu.
	lifetime context.Context
	end      context.CancelFunc // ends lifetime: running reads stop, and later calls fail
	failed   atomic.Bool        // the attempt has failed for good, whatever its later reads find

	mu       sync.Mutex // a read holds it while it waits for the farm
	snapshot *snapshot
	sets     map[variableName]*api.SetKey // the removal of a namespace has the empty key
	setBytes int
}

var errTxOver = fmt.Errorf("%w: the transaction is over", ErrClosed)

func newTx(ctx context.Context, c *Client) *Tx {
	tx := &Tx{ctx: ctx, snapshot: newSnapshot(c, false /* stale */), sets: map[variableName]*api.SetKey{}}
	tx.lifetime, tx.end = context.WithCancel(context.Background())
	return tx
}

// Update calls fn, and commits its writes if no namespace that it has used has changed meanwhile.
// Otherwise it calls fn again, until ctx ends. If fn returns an error, Update writes nothing and
// returns that error.
//
// After three conflicts, Update waits for its turn in these namespaces and holds them while fn
// runs, so that it finishes however often they change. fn should therefore not wait for other tasks
// in them.
func (c *Client) Update(ctx context.Context, fn func(tx *Tx) error) error {
	return c.transact(ctx, false /* readOnly */, fn)
}

// Read is Update for a function that only reads. It delays no writer. If a namespace changes
// between two reads, it calls fn again, and farm then keeps the version that fn reads.
func (c *Client) Read(ctx context.Context, fn func(tx *Tx) error) error {
	return c.transact(ctx, true /* readOnly */, fn)
}

func (c *Client) transact(ctx context.Context, readOnly bool, fn func(*Tx) error) error {
	txn := &transaction{c: c, readOnly: readOnly, fn: fn, used: map[string]bool{}}
	for pause := time.Millisecond; ; pause = min(2*pause, maxRerunPause) {
		if done, err := txn.try(ctx); done {
			return err
		}
		select {
		case <-time.After(rand.N(pause)):
		case <-ctx.Done():
			return fmt.Errorf("the namespaces kept changing: %w", conn.ContextError(ctx))
		}
	}
}

// transaction is a call of Update or Read.
type transaction struct {
	c        *Client
	readOnly bool
	fn       func(*Tx) error

	tries   int
	used    map[string]bool // namespaces of the earlier tries
	longest time.Duration   // longest call of fn without a reservation
}

// try calls the function once, and reports whether the transaction has ended.
func (t *transaction) try(ctx context.Context) (done bool, err error) {
	var held *reservation
	if !t.readOnly && t.tries >= maxConflicts && len(t.used) > 0 {
		if held, err = t.c.reserve(ctx, slices.Collect(maps.Keys(t.used)), minHold+2*t.longest); err != nil {
			return true, err
		}
		defer held.release()
	}
	tx := newTx(ctx, t.c)
	tx.readOnly = t.readOnly
	tx.snapshot.wantsPin = t.tries > 0 // a pin makes the node keep the versions that the try reads
	tx.snapshot.mayHaveReserved = held != nil
	t.tries++
	began := time.Now()
	err = t.fn(tx)
	if held == nil {
		t.longest = max(t.longest, time.Since(began))
	}
	access, outdated := tx.close()
	t.recordUsed(access)
	if outdated {
		return false, err
	}
	if err != nil || len(access.Sets) == 0 { // there is nothing to commit
		return true, err
	}
	if err = t.c.commit(ctx, held.commitID(), access); err == nil && held != nil {
		held.committed.Store(true)
	}
	return !errors.Is(err, ErrConflict), err
}

// recordUsed adds the namespaces of a try to used. It forgets earlier ones if they are too many to
// reserve.
func (t *transaction) recordUsed(access *api.Access) {
	if len(t.used)+len(access.Reads)+len(access.Sets) > maxReserved {
		clear(t.used)
	}
	for _, r := range access.Reads {
		t.used[r.Namespace] = true
	}
	for _, q := range access.Sets {
		t.used[q.Namespace] = true
	}
}

func (c *Client) commit(ctx context.Context, id string, access *api.Access) error {
	for _, q := range access.Sets {
		if err := c.refuseIfHeld(ctx, q.Namespace); err != nil {
			return fmt.Errorf("commit: %w", err)
		}
	}
	r, err := c.doLong(ctx, &api.Call{Op: &api.Call_Commit{Commit: &api.Commit{Id: id, Access: access}}})
	if err == nil {
		warnOnce(r.GetTask().GetNotice())
		_, err = c.awaitFinal(ctx, r.GetTask())
	}
	if err != nil {
		return fmt.Errorf("commit: %w", err)
	}
	return nil
}

// close ends the transaction. outdated reports whether a read has failed because of a change.
func (tx *Tx) close() (access *api.Access, outdated bool) {
	tx.end()
	tx.mu.Lock()
	defer tx.mu.Unlock()
	return &api.Access{Reads: tx.snapshot.reads(), Sets: slices.Collect(maps.Values(tx.sets))}, tx.snapshot.outdated.Load() && !tx.failed.Load()
}

// do calls fn with mu held, if the transaction can be used.
func (tx *Tx) do(fn func() error) error {
	tx.mu.Lock()
	defer tx.mu.Unlock()
	if tx.lifetime.Err() != nil {
		return errTxOver
	}
	return fn()
}

// read is like do for a function that may wait for the farm. Its context ends with the transaction.
func (tx *Tx) read(ctx context.Context, fn func(context.Context) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	stop := context.AfterFunc(tx.lifetime, func() { cancel(errTxOver) })
	defer stop()
	return tx.do(func() error { return fn(ctx) })
}

// Load reads a variable of several namespaces with one request, so that Get needs none for them.
func (tx *Tx) Load(key string, namespaces ...string) error {
	return tx.read(tx.ctx, func(ctx context.Context) error { return tx.snapshot.load(ctx, key, namespaces) })
}

// Index returns a log index at which all reads so far were current, or 0 before the first read.
func (tx *Tx) Index() uint64 {
	tx.mu.Lock()
	defer tx.mu.Unlock()
	return tx.snapshot.index
}

// TxNamespace is a namespace as a transaction sees it.
type TxNamespace struct {
	tx   *Tx
	name string
}

// Namespace returns the namespace with the given name.
func (tx *Tx) Namespace(name string) TxNamespace { return TxNamespace{tx, name} }

// Get is Namespace.Get in the transaction, whose own writes it sees. It returns ErrConflict if an
// earlier read is outdated. Return that error: the function or handler then runs again.
//
// Prefer [Var.Get], which accepts a TxNamespace.
func (n TxNamespace) Get(key string, v any) error { return n.get(n.tx.ctx, key, v, gotypes.Loose) }

func (n TxNamespace) get(ctx context.Context, key string, v any, mode gotypes.Mode) error {
	tx := n.tx
	return tx.read(ctx, func(ctx context.Context) error {
		switch q := tx.sets[variableName{n.name, key}]; {
		case q.GetUnit(): // the transaction has set the variable, in farm's own encoding
			return decode(q.Json, nil, v, mode)
		case q != nil && !q.Drop: // it has set the variable as JSON
			return plainjson.Unmarshal(q.Json, v)
		case tx.sets[variableName{namespace: n.name}].GetDrop():
			return fmt.Errorf("get %s in %s: %w: the transaction has removed the namespace", key, n.name, ErrNotFound)
		}
		if err := tx.snapshot.load(ctx, key, []string{n.name}); err != nil {
			return err
		}
		return (&Namespace{c: tx.snapshot.c, name: n.name, snapshot: tx.snapshot}).get(ctx, key, v, mode)
	})
}

// Set is Namespace.Set in the transaction. If the value does not fit the variable, or if a method
// of the variable's type must decode it, the commit fails with ErrInvalid.
//
// Prefer [Var.Set], which accepts a TxNamespace.
func (n TxNamespace) Set(key string, v any) error {
	return n.set(n.tx.ctx, key, reflect.ValueOf(v), gotypes.Loose)
}

func (n TxNamespace) set(ctx context.Context, key string, v reflect.Value, mode gotypes.Mode) error {
	tx := n.tx
	q := &api.SetKey{Namespace: n.name, Key: key}
	err := tx.write("set a variable", q, func() error {
		sent, err := encode(v, mode)
		if err == nil {
			sent.fillRequest(q, n.name, key)
			q.Json = sent.bytes()
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("set %s in %s: %w", key, n.name, err)
	}
	return nil
}

// Drop removes the namespace with its content and its history when the transaction commits. A
// namespace that does not exist is no error. Tasks that wait for a change of the namespace run
// again, and tasks that are queued behind the transaction find an empty namespace.
//
// Drop discards the transaction's earlier writes to the namespace. After it, Get returns
// ErrNotFound, and Set begins a new namespace. Drop needs the same tokens as Set.
func (n TxNamespace) Drop() error {
	tx := n.tx
	err := tx.write("remove a namespace", &api.SetKey{Namespace: n.name, Drop: true}, func() error {
		for name, q := range tx.sets {
			if name.namespace == n.name {
				tx.setBytes -= setBytes(q)
				delete(tx.sets, name)
			}
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("remove %s: %w", n.name, err)
	}
	return nil
}

// write adds a request to the sets. It first calls prepare with mu held, if the transaction can
// write.
func (tx *Tx) write(action string, q *api.SetKey, prepare func() error) error {
	if err := tx.attempt.refuseIfFailing(action); err != nil {
		return err
	}
	return tx.do(func() error {
		if tx.readOnly {
			return fmt.Errorf("%w: the transaction can only read: use Update", ErrInvalid)
		}
		if err := text.Check(q); err != nil {
			return fmt.Errorf("%w: %w", ErrInvalid, err)
		}
		if err := prepare(); err != nil {
			return err
		}
		name := variableName{q.Namespace, q.Key}
		size := tx.setBytes + setBytes(q) - setBytes(tx.sets[name])
		if size > MaxTxBytes {
			return fmt.Errorf("%w: one transaction can set %d bytes: use a cell for more", ErrLimit, MaxTxBytes)
		}
		tx.sets[name], tx.setBytes = q, size
		return nil
	})
}

// setBytes returns the size with which a set counts towards MaxTxBytes. The set can be nil.
func setBytes(q *api.SetKey) int { return len(q.GetNamespace()) + len(q.GetKey()) + len(q.GetJson()) }

// Tx returns the transaction of the attempt. Its writes commit in the same log entry as the
// handler's result, and not at all if the handler fails. ctx of the first call applies to its
// reads. The tokens of the worker and of the task must both apply to its namespaces, or a read
// returns ErrDenied.
//
// If another task gets in between, the handler runs again without using a retry. It then holds the
// namespaces, so it must not wait for other tasks in them. Calls such as Namespace.Set,
// Namespace.Exec and Client.Update would wait for ever there, so they return ErrInvalid if they get
// the handler's context. Outside a worker, the methods of the transaction return ErrClosed.
func (a *Attempt) Tx(ctx context.Context) *Tx {
	live := a.live
	if live == nil {
		live = &liveAttempt{isOver: true}
	}
	live.mu.Lock()
	defer live.mu.Unlock()
	if live.tx == nil {
		live.tx = newTx(ctx, live.client)
		live.tx.attempt = live
		if live.isOver {
			live.tx.end()
		}
		live.tx.snapshot.task = a.Task
		// A repeated attempt may hold its namespaces, and asks the node to keep the versions that
		// it reads.
		live.tx.snapshot.mayHaveReserved = true
		live.tx.snapshot.wantsPin = a.Number > 1
	}
	return live.tx
}

// settleFailure reports whether the error of a handler counts as a failure. It does not if a read
// was outdated, because the handler then runs again.
func (l *liveAttempt) settleFailure() bool {
	tx := l.attempt.Tx(context.Background())
	hasFailed := !tx.snapshot.outdated.Load()
	tx.failed.Store(hasFailed)
	return hasFailed
}

// refuseIfFailing returns ErrInvalid for an action of the function from OnLastFailure. It also logs
// the reason, because that function cannot return an error. l can be nil.
func (l *liveAttempt) refuseIfFailing(action string) error {
	// After the end of the attempt, the caller can also be a late handler, which gets ErrClosed.
	if l == nil || !l.inLastFailure.Load() || l.hasEnded() {
		return nil
	}
	reason := "OnLastFailure cannot " + action + " with its attempt, because a failed task changes nothing: use a Client"
	l.attempt.logAndKeep("farm: " + reason)
	return fmt.Errorf("%w: %s", ErrInvalid, reason)
}

// addTxToReport adds the transaction of a handler that has returned to its report.
func (l *liveAttempt) addTxToReport(report *api.Complete) {
	l.mu.Lock()
	tx := l.tx
	l.mu.Unlock()
	if tx == nil {
		return
	}
	access, outdated := tx.close()
	isUsed := len(access.Reads)+len(access.Sets) > 0
	switch {
	case outdated && report.Ending != api.Ending_STOPPED:
		// The handler must run again, and nothing of this attempt counts.
		report.Ending = api.Ending_INCOMPLETE
		report.Access = access
		report.Submits, report.Outcome = nil, &api.Outcome{}
	case report.Ending == api.Ending_SUCCESS && isUsed, report.Ending == api.Ending_BLOCKED:
		// With BLOCKED, the reads say for which namespaces the task waits.
		report.Access = access
	case tx.snapshot.denied && (report.Ending == api.Ending_FAILURE || report.Ending == api.Ending_PERMANENT):
		report.Access = &api.Access{Reads: access.Reads} // the leader checks them, and fails the task with ErrDenied
	}
}
