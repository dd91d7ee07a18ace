package remote

import (
	"errors"
	"testing"
	"time"

	"farm/internal/testutil/faketime"
)

func TestAwait(t *testing.T) {
	for name, c := range map[string]struct {
		steps            int           // the login, and the pieces of the copy
		pause            time.Duration // after each step
		elsewhere, fails bool
		gaveUp           bool
		err              error
	}{
		"slow copy":              {steps: 100, pause: stallTime / 2, elsewhere: true},
		"stalled copy":           {steps: 1, pause: 2 * stallTime, elsewhere: true, gaveUp: true},
		"only the host can work": {steps: 1, pause: 2 * stallTime},
		"no login":               {elsewhere: true, fails: true, err: errNoWorker},
	} {
		faketime.Test(t, func(t *testing.T) {
			f := newFleet(Config{})
			go func() {
				defer close(f.settled)
				time.Sleep(answerTimeout)
				for range c.steps {
					f.recordProgress()
					time.Sleep(c.pause)
				}
				if !c.fails {
					f.recordReady()
				}
			}()
			if gaveUp, err := f.Await(t.Context(), c.elsewhere); gaveUp != c.gaveUp || !errors.Is(err, c.err) {
				t.Errorf("%s: Await returns %v, %v", name, gaveUp, err)
			}
			<-f.settled
		})
	}
}
