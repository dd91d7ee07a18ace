package scheduler

import (
	"fmt"

	"farm/internal/base/wire"
)

// Only a worker knows whether drafts fit into its memory. If they do not, its reports name a shortage.
// The loop then stores after the present round, and runs some ordinary rounds. The worker measures
// those too, so the loop stays ordinary for as long as its variables are too large.
//
// Some shortages show only in a stretch, and can cost that stretch. So each loss in a row doubles the
// number of ordinary rounds before the next try.

const (
	// roundsAfterShortage is the number of ordinary rounds that follow a shortage.
	roundsAfterShortage = 10
	// maxShortageDoublings limits the doublings of that number.
	maxShortageDoublings = 6
)

// shortage is the reason why a loop runs no stretches at present. It is zero if there is none.
type shortage struct {
	text   string
	rounds uint64 // ordinary rounds that are left
}

// recordShortage follows the report of any task.
func (l *stepStore) recordShortage(t *TaskRecord, c *Complete, at moment) {
	if c.Shortage == "" || at.level < heededShortages {
		return
	}
	x := l.of(t)
	if x == nil || x.stretch.every == 0 {
		return
	}
	x.stretch.beginShortage(fmt.Sprintf("worker %s lacks memory: %.*s", t.Worker, maxLossCause, c.Shortage))
	l.changed(x, at.now)
}

// beginShortage makes the next rounds ordinary ones. The user sees the reason.
func (h *stretches) beginShortage(reason string) {
	h.shortage = shortage{text: reason, rounds: roundsAfterShortage << min(h.inRow, maxShortageDoublings)}
}

func (m *shortage) lasts() bool { return m.rounds > 0 }

// countRound follows the end of an ordinary round.
func (m *shortage) countRound() {
	if m.rounds <= 1 {
		*m = shortage{}
		return
	}
	m.rounds--
}

func (m *shortage) append(b []byte) []byte {
	return wire.AppendUint(wire.AppendString(b, m.text), m.rounds)
}

func (m *shortage) read(r *wire.Reader) { m.text, m.rounds = r.String(), r.Uint() }
