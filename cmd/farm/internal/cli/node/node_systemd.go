package node

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"
)

// While a node loads its data, it asks systemd every extendEvery to wait for another extendBy.
const (
	extendEvery = 10 * time.Second
	extendBy    = time.Minute
)

// serviceNotifier reports the state of a node or worker to systemd. Without NOTIFY_SOCKET it does
// nothing.
type serviceNotifier struct {
	log           *slog.Logger
	stopExtending func()
}

// notifyLoading extends the start timeout now and at each tick, until listening or stopExtending
// is called.
func notifyLoading(log *slog.Logger, ticks <-chan time.Time) *serviceNotifier {
	ctx, cancel := context.WithCancel(context.Background())
	var extending sync.WaitGroup
	s := &serviceNotifier{log: log, stopExtending: func() {
		cancel()
		extending.Wait()
	}}
	extending.Go(func() {
		for {
			s.send(fmt.Sprintf("EXTEND_TIMEOUT_USEC=%d\nSTATUS=loading its data", extendBy.Microseconds()))
			select {
			case <-ticks:
			case <-ctx.Done():
				return
			}
		}
	})
	return s
}

// listening reports that the service is ready. It does not wait for a leader, because the start of
// the first node of three would then never end.
func (s *serviceNotifier) listening() {
	s.stopExtending()
	s.send(daemon.SdNotifyReady + "\nSTATUS=waiting for the other nodes")
}

func (s *serviceNotifier) serving(id, address string) {
	s.send(fmt.Sprintf("STATUS=node %s at %s", id, address))
}

func (s *serviceNotifier) stopping() {
	s.send(daemon.SdNotifyStopping + "\nSTATUS=handing over its tasks")
}

func (s *serviceNotifier) send(state string) {
	if _, err := daemon.SdNotify(false /* unsetEnvironment */, state); err != nil {
		s.log.Warn("cannot notify systemd", "error", err)
	}
}
