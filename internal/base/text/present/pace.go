package present

import "time"

const (
	// MaxTimeLeft is the longest remaining time that is worth showing. A loop whose limit of rounds
	// would take longer is meant to end by a vote of its members.
	MaxTimeLeft = 1000 * time.Hour
	// paceWindow is the least time over which a Pace measures, once a loop has run so long.
	paceWindow = 10 * time.Second
)

// Pace measures the recent rate of a loop. The zero value is ready.
type Pace struct {
	// The rate is measured between older and newest. recent replaces older after paceWindow. Each
	// mark has the time at which its number of rounds was first seen, so that slow rounds do not
	// make the rate jump.
	older, recent, newest roundMark
	hasSeen               bool
}

type roundMark struct {
	rounds int
	at     time.Time // zero if the Pace has not seen this round end
}

// Rate takes the number of rounds so far. It returns rounds per second, or 0 until it has seen two
// rounds end.
func (p *Pace) Rate(rounds int, now time.Time) float64 {
	switch {
	// Start afresh at the first call, and if the loop has gone back to an earlier round.
	case !p.hasSeen || rounds < p.newest.rounds:
		*p = Pace{hasSeen: true, newest: roundMark{rounds: rounds}}
	case rounds > p.newest.rounds:
		p.newest = roundMark{rounds, now}
		if p.older.at.IsZero() {
			p.older, p.recent = p.newest, p.newest
		} else if now.Sub(p.recent.at) >= paceWindow {
			p.older, p.recent = p.recent, p.newest
		}
	}
	elapsed := p.newest.at.Sub(p.older.at)
	if elapsed <= 0 {
		return 0
	}
	return float64(p.newest.rounds-p.older.rounds) / elapsed.Seconds()
}
