package replica

import (
	"context"
	"log/slog"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"farm/api"
	"farm/internal/credential"
)

// probe is the answer of the node at an address, or the error if there is none.
type probe struct {
	address string
	info    *api.NodeInfo
	err     error
}

// probe asks several nodes at the same time to describe themselves.
func (n *members) probe(ctx context.Context, addresses []string) []probe {
	return n.probeWith(ctx, addresses, &api.InfoRequest{})
}

// probeWith sends a request to several nodes at the same time.
func (n *members) probeWith(ctx context.Context, addresses []string, q *api.InfoRequest) []probe {
	found := make([]probe, len(addresses))
	var wg sync.WaitGroup
	for i, a := range addresses {
		wg.Go(func() {
			info, err := n.peers.ask(ctx, a, q)
			found[i] = probe{a, info, err}
		})
	}
	wg.Wait()
	return found
}

// foreign reports whether the node belongs to another cluster.
func (p probe) foreign() bool {
	return status.Code(p.err) == codes.FailedPrecondition || credential.Untrusted(p.err)
}

func (p probe) String() string {
	if p.err == nil {
		return p.address
	}
	return p.address + " (" + reason(p.err) + ")"
}

// reason returns the cause of a failed call, without the text that gRPC adds.
func reason(err error) string {
	text := status.Convert(err).Message()
	if _, cause, wrapped := strings.Cut(text, "desc = "); wrapped {
		text = strings.Trim(cause, `"`)
	}
	return strings.TrimPrefix(text, "transport: Error while dialing: ")
}

// reminder logs a lasting problem: first after remindAfter, because many problems pass by
// themselves, and then every remindEvery.
type reminder struct {
	log     *slog.Logger
	message string
	next    time.Time
}

const (
	remindAfter = 3 * time.Second
	remindEvery = time.Minute
)

func newReminder(log *slog.Logger, message string) *reminder {
	return &reminder{log, message, time.Now().Add(remindAfter)}
}

// say logs the problem if a message is due.
func (r *reminder) say(problem error) {
	if r.due() {
		r.next = time.Now().Add(remindEvery)
		r.log.Warn(r.message, "because", problem)
	}
}

func (r *reminder) due() bool { return time.Now().After(r.next) }

// over records that the problem has passed.
func (r *reminder) over() { r.next = time.Now().Add(remindAfter) }
