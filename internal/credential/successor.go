package credential

import (
	"errors"
	"fmt"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// giveUpAfter is how long a worker must get answers only from another farm before it gives up on
// its own farm. A shorter time could be an outage in which another farm has the port of one node.
const giveUpAfter = 30 * time.Second

// Successor notices that another farm has taken the place of a worker's farm, as after a restore
// from a backup. Replace it by the zero value whenever the worker's own farm answers.
type Successor struct {
	since time.Time // first answer of another farm
	err   error
}

// Record takes the error of a call that was meant for the worker's farm, and checks whether another
// farm has answered. addr must be an address that the user has given, and err must come from
// Channel.Explain.
func (s *Successor) Record(addr string, err error) {
	// A node answers FailedPrecondition to a call that is meant for another farm.
	otherFarmAnswered := status.Code(err) == codes.FailedPrecondition || errors.Is(err, ErrOtherFarm) || errors.Is(err, ErrOpenFarm)
	if !otherFarmAnswered {
		return
	}
	if s.since.IsZero() {
		s.since = time.Now()
	}
	if time.Since(s.since) >= giveUpAfter {
		s.err = fmt.Errorf("the farm of this worker is gone, and another one answers at %s, as after a restore from a backup: "+
			"start the worker again, with a new token if that farm has a new secret", addr)
	}
}

// Err returns the reason why the worker must end, or nil.
func (s *Successor) Err() error { return s.err }
