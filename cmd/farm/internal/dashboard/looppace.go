package dashboard

import (
	"sync"
	"time"

	"farm/internal/base/text/present"
	"farm/tasks"
)

const (
	// maxRateMeters is the number of loops whose rates one login measures at the same time.
	maxRateMeters = 64
	// maxSampleGap is the longest time between two samples of a loop. In a longer gap, the loop may
	// have stood still.
	maxSampleGap = 30 * time.Second
)

// rateMeters measures the rates of loops while their pages are open. The farm knows only when a
// loop has started, so an average would include the time for which it was stopped. The zero value
// is ready.
type rateMeters struct {
	mu   sync.Mutex
	byID map[string]*rateMeter
}

type rateMeter struct {
	present.Pace
	seen time.Time // time of the newest sample
}

// rate returns the rounds per second of a loop, or 0 if the loop does not run or the rate is not
// known yet.
func (m *rateMeters) rate(d *loopData, now time.Time) float64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	if d.State != tasks.Running || d.Problem != "" {
		delete(m.byID, d.ID)
		return 0
	}
	if m.byID == nil || len(m.byID) > maxRateMeters {
		m.byID = map[string]*rateMeter{}
	}
	meter := m.byID[d.ID]
	if meter == nil || now.Sub(meter.seen) > maxSampleGap {
		meter = &rateMeter{}
		m.byID[d.ID] = meter
	}
	meter.seen = now
	return meter.Rate(d.Run(), now)
}
