package dispatch

import (
	"context"
	"time"

	"farm/internal/api"
	"farm/replica/internal/background"
	"farm/scheduler/record"
)

const (
	// handOverTimeout is the longest time for which the fast-path runs delay a change of the
	// leader.
	handOverTimeout = 3 * time.Second
	handOverPoll    = 5 * time.Millisecond
	// handOverEcho is the time after a hand-over in which no fast-path run may begin. The
	// dispatcher learns only a moment later that it no longer leads. If it began a fast-path run
	// meanwhile, the loop would lose its store interval.
	handOverEcho = time.Second
)

// receivePieces passes the pieces in a worker's message to the session table. They are parts of the
// worker's answers to supersteps, the stages of a fast-path run.
func (x *session) receivePieces(pieces []*api.WavePiece, now time.Time) error {
	if len(pieces) == 0 {
		return nil
	}
	commands, err := x.d.sessionTable.ReceivePieces(x.Session, pieces, now, &x.d.mu)
	x.d.proposeForSessionTable(commands)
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
	defer func() { time.AfterFunc(handOverEcho, func() { d.addHandOvers(-1) }) }()
	patience, cancel := context.WithTimeout(ctx, handOverTimeout)
	defer cancel()
	// Poll until the runs have ended or the time is over.
	for d.runsFastPaths() && background.Sleep(patience, handOverPoll) {
	}
	return handOver(ctx)
}

func (d *Dispatcher) addHandOvers(count int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.handOvers += count
	d.sessionTable.HoldFastPaths(d.handOvers > 0)
}

func (d *Dispatcher) runsFastPaths() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.sessionTable.RunsFastPaths()
}
