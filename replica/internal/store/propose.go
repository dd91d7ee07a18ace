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
func (s *Store) Propose(cmd record.Command, done func(record.Result, error)) {
	if r := s.checkCommand(cmd); r.Code != record.OK {
		done(r, nil)
		return
	}
	s.singleCommands.Add(1)
	answer := func(r logtypes.Result, err error) {
		s.singleCommands.Add(-1)
		done(schedulerResult(r), err)
	}
	if err := s.Log.ProposeWeighted(Encode(cmd), s.weigh(cmd), answer); err != nil {
		answer(nil, err)
	}
}

// checkCommand returns the refusal of a command that must not enter the log, or the code OK.
func (s *Store) checkCommand(cmd record.Command) record.Result {
	if r := validate.Command(cmd, s.Clock.CalendarTime); r != nil {
		return r.Result()
	}
	// A command "lends" if it starts work that belongs to another token. Only such a command needs
	// a look at the state.
	if !scheduler.CanLend(cmd) {
		return record.Result{Code: record.OK}
	}
	as := cmd.(*record.As) // CanLend is true only for a command with a token
	verdict := record.Result{Code: record.OK}
	s.FSM.View(func(state *scheduler.State) { verdict = state.LendingAllowed(as.Token, as.Command) })
	return verdict
}

// Encode returns the encoding of a command for the log. The commands of small tasks fit into
// the initial capacity.
func Encode(cmd record.Command) []byte { return cmd.AppendTo(make([]byte, 0, 128)) }

// schedulerResult returns the result of a command, or the zero value if the log has none.
func schedulerResult(r logtypes.Result) record.Result {
	if result, _ := r.(*record.Result); result != nil {
		return *result
	}
	return record.Result{}
}

// commitTimeout is the longest wait for the result of a command that ProposeWait proposes.
const commitTimeout = 5 * time.Second

var errNotInTime = errors.New("the command was not committed in time")

// ProposeWait proposes a command and waits for its result, but not longer than commitTimeout.
func (s *Store) ProposeWait(ctx context.Context, cmd record.Command) (record.Result, error) {
	type answer struct {
		r   record.Result
		err error
	}
	got := make(chan answer, 1)
	s.Propose(cmd, func(r record.Result, err error) { got <- answer{r, err} })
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
func (s *Store) ProposeUploads(ctx context.Context, uploads []*record.Upload) ([]record.Result, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, commitTimeout+slowlink.Allowance(UploadWindow), errNotInTime)
	defer cancel()
	cmds := make([]record.Command, len(uploads))
	for i, u := range uploads {
		cmds[i] = u
	}
	var results []record.Result
	done := make(chan error, 1)
	s.ProposeAll(ctx, cmds, func(all []record.Result, err error) {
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
func (s *Store) ProposeAll(ctx context.Context, cmds []record.Command, done func([]record.Result, error)) {
	results := make([]record.Result, len(cmds))
	var firstErr atomic.Pointer[error]
	var pending atomic.Int64
	pending.Store(int64(len(cmds)) + 1) // one more, so that done cannot run before the loop has ended
	// finishOne counts an answer, and calls done after the last one.
	finishOne := func(err error) {
		if err != nil {
			firstErr.CompareAndSwap(nil, &err)
		}
		if pending.Add(-1) > 0 {
			return
		}
		if first := firstErr.Load(); first != nil {
			done(nil, *first)
			return
		}
		done(results, nil)
	}
	sender := s.NewSender()
	for i, cmd := range cmds {
		err := sender.Propose(ctx, cmd, func(r record.Result, err error) {
			results[i] = r
			finishOne(err)
		})
		if err != nil {
			finishOne(err)
		}
	}
	finishOne(nil) // for the additional count
}

// ProposeWhileOverloaded proposes a command and waits for its result. It repeats the proposal
// while the log is overloaded.
func (s *Store) ProposeWhileOverloaded(ctx context.Context, cmd record.Command) (record.Result, error) {
	for {
		r, err := s.ProposeWait(ctx, cmd)
		if !errors.Is(err, logtypes.ErrOverloaded) {
			return r, err
		}
		if !background.Sleep(ctx, overloadPause) {
			return r, ctx.Err()
		}
	}
}

// Commit proposes a command and waits until it is applied. The error is a *transfer.RefusedError if
// the scheduler refuses the command. A duplicate counts as a success.
func (s *Store) Commit(ctx context.Context, cmd record.Command) error {
	r, err := s.ProposeWhileOverloaded(ctx, cmd)
	if err == nil && r.Code != record.OK && r.Code != record.Duplicate {
		return &transfer.RefusedError{Err: apiconv.Refusal(r)}
	}
	return err
}
