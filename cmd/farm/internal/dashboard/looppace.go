package dashboard

import (
	"sync"
	"time"

	"farm/internal/base/text/present"
	"farm/tasks"
)

const (
	// maxPaces is the number of loops whose rates one login measures at the same time.
	maxPaces = 64
	// maxPaceGap is the longest time between two looks at a loop. In a longer gap, the loop may
	// have stood still.
	maxPaceGap = 30 * time.Second
)

// loopPaces measures the rates of loops while their pages are open. The farm knows only when a loop
// has started, so an average would include the time for which it was stopped. The zero value is
// ready.
type loopPaces struct {
	mu   sync.Mutex
	byID map[string]*loopPace
}

type loopPace struct {
	present.Pace
	seen time.Time
}

// rate returns the rounds per second of a loop, or 0 if the loop does not run or the rate is not
// known yet.
func (p *loopPaces) rate(d *loopData, now time.Time) float64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	if d.State != tasks.Running || d.Problem != "" {
		delete(p.byID, d.ID)
		return 0
	}
	if p.byID == nil || len(p.byID) > maxPaces {
		p.byID = map[string]*loopPace{}
	}
	pace := p.byID[d.ID]
	if pace == nil || now.Sub(pace.seen) > maxPaceGap {
		pace = &loopPace{}
		p.byID[d.ID] = pace
	}
	pace.seen = now
	return pace.Rate(d.Run(), now)
}
