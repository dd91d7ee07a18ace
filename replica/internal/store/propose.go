package store

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"farm/internal/base/net/slowlink"
	"farm/internal/chunk/transfer"
	"farm/replica/apiconv"
	"farm/replica/internal/background"
	"farm/replica/internal/logtypes"
	"farm/replica/validate"
	"farm/scheduler"
	"farm/scheduler/record"
)

// UploadWindow limits the bytes of chunks that are committed to the log at the same time.
// Further chunks wait, so that short tasks do not wait behind large values.
const UploadWindow = 8 << 20

// Propose puts a command into the log and passes its result to done. After an error, it is
// unknown whether the command will be applied. An invalid command gets its result without the log.
func (n *Store) Propose(cmd record.Command, done func(record.Result, error)) {
	if r := n.checkCommand(cmd); r.Code != record.OK {
		done(r, nil)
		return
	}
	n.singleCommands.Add(1)
	answer := func(r logtypes.Result, err error) {
		n.singleCommands.Add(-1)
		done(schedulerResult(r), err)
	}
	if err := n.Log.ProposeWeighted(Encode(cmd), n.weigh(cmd), answer); err != nil {
		answer(nil, err)
	}
}

// checkCommand returns the refusal of a command that must not enter the log, or the code OK.
func (n *Store) checkCommand(cmd record.Command) record.Result {
	if r := validate.Command(cmd, n.Clock.CalendarTime); r != nil {
		return r.Result()
	}
	// Only a command that can start work of another token needs a look at the state.
	if !scheduler.CanLend(cmd) {
		return record.Result{Code: record.OK}
	}
	// CanLend is true only for a command with a token.
	as, verdict := cmd.(*record.As), record.Result{Code: record.OK}
	n.FSM.View(func(s *scheduler.State) { verdict = s.LendingAllowed(as.Token, as.Command) })
	return verdict
}

// Encode returns the encoding of a command for the log. The commands of small tasks fit into
// the initial capacity.
func Encode(cmd record.Command) []byte { return cmd.AppendTo(make([]byte, 0, 128)) }

// schedulerResult returns the result of a command, or the zero value if the log has none.
func schedulerResult(r logtypes.Result) record.Result {
	if x, _ := r.(*record.Result); x != nil {
		return *x
	}
	return record.Result{}
}

// commitTimeout is the longest wait for the result of a command that ProposeWait proposes.
const commitTimeout = 5 * time.Second

var errNotInTime = errors.New("the command was not committed in time")

// ProposeWait proposes a command and waits for its result, but not longer than commitTimeout.
func (n *Store) ProposeWait(ctx context.Context, cmd record.Command) (record.Result, error) {
	type answer struct {
		r   record.Result
		err error
	}
	got := make(chan answer, 1)
	n.Propose(cmd, func(r record.Result, err error) { got <- answer{r, err} })
	select {
	case a := <-got:
		return a.r, a.err
	case <-ctx.Done():
		return record.Result{}, ctx.Err()
	case <-time.After(commitTimeout):
		return record.Result{}, errNotInTime
	}
}

// ProposeUploads proposes the chunks of one message without a pause, so that they share an entry of
// the log. It waits for their results longer than ProposeWait, because they can be behind
// UploadWindow bytes on a slow link.
func (n *Store) ProposeUploads(ctx context.Context, uploads []*record.Upload) ([]record.Result, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, commitTimeout+slowlink.Allowance(UploadWindow), errNotInTime)
	defer cancel()
	cmds := make([]record.Command, len(uploads))
	for i, u := range uploads {
		cmds[i] = u
	}
	var results []record.Result
	done := make(chan error, 1)
	n.ProposeAll(ctx, cmds, func(all []record.Result, err error) {
		results = all
		done <- err
	})
	select {
	case err := <-done:
		return results, err
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

// overloadPause is the pause before a command is proposed again to an overloaded log.
const overloadPause = 5 * time.Millisecond

// ProposeAll puts commands into the log in the given order. It calls done once, with all
// results or with the first error.
func (n *Store) ProposeAll(ctx context.Context, cmds []record.Command, done func([]record.Result, error)) {
	results := make([]record.Result, len(cmds))
	var failed atomic.Pointer[error]
	var left atomic.Int64
	left.Store(int64(len(cmds)) + 1) // one more, so that done cannot run before the loop has ended
	finishOne := func(err error) {
		if err != nil {
			failed.CompareAndSwap(nil, &err)
		}
		if left.Add(-1) > 0 {
			return
		}
		if why := failed.Load(); why != nil {
			done(nil, *why)
			return
		}
		done(results, nil)
	}
	sender := n.NewSender()
	for i, cmd := range cmds {
		err := sender.Propose(ctx, cmd, func(r record.Result, err error) {
			results[i] = r
			finishOne(err)
		})
		if err != nil {
			finishOne(err)
		}
	}
	finishOne(nil)
}

// ProposeWhileOverloaded proposes a command and waits for its result. It repeats the proposal
// while the log is overloaded.
func (n *Store) ProposeWhileOverloaded(ctx context.Context, cmd record.Command) (record.Result, error) {
	for {
		r, err := n.ProposeWait(ctx, cmd)
		if !errors.Is(err, logtypes.ErrOverloaded) {
			return r, err
		}
		if !background.Sleep(ctx, overloadPause) {
			return r, ctx.Err()
		}
	}
}

// Commit applies a command. The error is a *transfer.RefusedError if the scheduler refuses it.
func (n *Store) Commit(ctx context.Context, c record.Command) error {
	r, err := n.ProposeWhileOverloaded(ctx, c)
	if err == nil && r.Code != record.OK && r.Code != record.Duplicate {
		return &transfer.RefusedError{Err: apiconv.Refusal(r)}
	}
	return err
}
