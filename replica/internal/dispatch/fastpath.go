package dispatch

import (
	"context"
	"time"

	"farm/internal/api"
	"farm/replica/internal/background"
	"farm/scheduler/record"
)

// On the fast path, the rounds of a loop run without tasks or log entries, and the leader passes
// their messages on in memory. The session table runs these fast-path runs. This file gives it the
// answers of the workers, proposes its commands, and ends its runs before another node becomes the
// leader.

const (
	// handOverTimeout is the longest time for which the fast-path runs delay a change of the
	// leader.
	handOverTimeout = 3 * time.Second
	handOverPoll    = 5 * time.Millisecond
	// holdAfterHandOver is the time after a hand-over in which no fast-path run may begin. The
	// dispatcher learns only a moment later that it no longer leads. If it began a fast-path run
	// meanwhile, the loop would lose its store interval.
	holdAfterHandOver = time.Second
)

// receivePieces passes the pieces in a worker's message to the session table. A worker's answer to
// a superstep of a fast-path run can be large, so it arrives in pieces.
func (s *session) receivePieces(pieces []*api.WavePiece, now time.Time) error {
	if len(pieces) == 0 {
		return nil
	}
	commands, err := s.dispatcher.sessionTable.ReceivePieces(s.Session, pieces, now, &s.dispatcher.mu)
	s.dispatcher.proposeForSessionTable(commands)
	return err
}

// proposeForSessionTable proposes commands of the session table, and gives it their outcomes. The
// success of a fast-path command can make further commands due, which it proposes too.
func (d *Dispatcher) proposeForSessionTable(commands []record.Command) {
	for _, command := range commands {
		d.store.Propose(command, func(_ record.Result, err error) {
			var next []record.Command
			d.mu.Lock()
			d.sessionTable.Reviewed(command, err)
			if _, isOfFastPath := command.(*record.AdvanceFastPath); isOfFastPath && err == nil {
				next = d.sessionTable.FastPathCommands()
			}
			d.mu.Unlock()
			d.proposeForSessionTable(next)
		})
	}
}

// WithoutFastPaths calls a function that hands over the leadership. It first returns the rounds of
// all fast-path runs to the log, because the next leader could not continue them.
func (d *Dispatcher) WithoutFastPaths(ctx context.Context, handOver func(context.Context) error) error {
	d.addHandOvers(1)
	defer func() { time.AfterFunc(holdAfterHandOver, func() { d.addHandOvers(-1) }) }()
	waitCtx, cancel := context.WithTimeout(ctx, handOverTimeout)
	defer cancel()
	for d.runsFastPaths() {
		if !background.Sleep(waitCtx, handOverPoll) {
			break // the time is over
		}
	}
	return handOver(ctx)
}

// addHandOvers changes the number of running hand-overs. While there is one, each fast-path run
// ends after its present superstep, and no new run begins.
func (d *Dispatcher) addHandOvers(delta int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.handOvers += delta
	d.sessionTable.HoldFastPaths(d.handOvers > 0)
}

func (d *Dispatcher) runsFastPaths() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.sessionTable.RunsFastPaths()
}
