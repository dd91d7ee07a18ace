package relay

import (
	"cmp"
	"context"
	"log/slog"
	"net"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"farm/internal/base/net/slowlink"
	"farm/internal/credential"
)

const (
	// headStart is how long a direct connection can take before a relay is tried too.
	headStart = 250 * time.Millisecond
	// deathWait is how long no relay is tried after an address has stopped working. Its node has
	// probably died, and the others need their time for the election, not for the handshakes of all
	// workers.
	deathWait = time.Second
)

// Config configures a Dialer.
type Config struct {
	// Connect returns a direct channel to a node, with the worker's token.
	Connect func(addr string, options ...grpc.DialOption) (*credential.Channel, error)
	// WithCluster adds the ID of the worker's farm to the context of a call, as soon as it is
	// known.
	WithCluster func(context.Context) context.Context
	Log         *slog.Logger
}

// Dialer opens the connections of one worker. It prefers a direct connection. If the leader is
// unreachable, it uses the node that has named the leader as a relay. It is safe for concurrent
// use.
type Dialer struct {
	cfg Config

	mu   sync.Mutex
	hint leaderHint
	// reached has the addresses that have accepted a direct connection. The value is the time of
	// the first failure since then, or zero.
	reached  map[string]time.Time
	warnedAt time.Time
}

// leaderHint is the newest statement of a node about the leader.
type leaderHint struct {
	leader      string
	via         string // the node that has named the leader; empty after a relay was tried
	isWrongHost bool   // something else answers at the leader's address
}

// NewDialer returns a dialer that knows no relay yet.
func NewDialer(cfg Config) *Dialer { return &Dialer{cfg: cfg, reached: map[string]time.Time{}} }

// Named records that the node at the address via does not lead, and has named the leader's address.
// This permits one attempt to relay. Both addresses are equal if a port with the leader's address
// is forwarded to another node.
func (d *Dialer) Named(via, leader string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	wasWrongHost := d.hint.leader == leader && d.hint.isWrongHost
	d.hint = leaderHint{leader: leader, via: via, isWrongHost: via == leader || wasWrongHost}
}

// Failed records that the first call on a connection has failed. If the leader's address has
// accepted that connection, it may belong to something else on the worker's network, so a relay
// comes first next time.
func (d *Dialer) Failed(addr string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	failedAt, reached := d.reached[addr]
	acceptsConnections := reached && failedAt.IsZero()
	if acceptsConnections && d.hint.leader == addr {
		d.hint.isWrongHost = true
	}
}

// Dial connects to a node. It suits grpc.WithContextDialer. If the node was named as the leader,
// and a direct connection fails or is slow, Dial also tries a relay. A relayed connection ends when
// a direct one becomes possible.
func (d *Dialer) Dial(ctx context.Context, addr string) (net.Conn, error) {
	if via := d.takeRelayForWrongHost(addr); via != "" {
		if conn, err := d.openTunnel(ctx, via, addr); err == nil {
			return conn, nil
		}
	}
	return d.race(ctx, addr)
}

// race dials directly, and also through a relay if that fails or is slow. It returns the first
// connection that opens, or else the first error. If the relay has lost this leader too, race does
// not wait for the direct connection, so that the worker can look for the next leader.
func (d *Dialer) race(ctx context.Context, addr string) (net.Conn, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	opened, failed := make(chan net.Conn), make(chan error)
	deliver := func(conn net.Conn, err error) {
		if err != nil {
			select {
			case failed <- err:
			case <-ctx.Done():
			}
			return
		}
		select {
		case opened <- conn:
		case <-ctx.Done():
			conn.Close()
		}
	}
	go func() { deliver(d.dialDirectly(ctx, addr)) }()
	slow := time.NewTicker(headStart)
	defer slow.Stop()
	var firstErr error
	for running := 1; running > 0; {
		select {
		case conn := <-opened:
			return conn, nil
		case <-ctx.Done():
			return nil, cmp.Or(firstErr, ctx.Err())
		case err := <-failed:
			firstErr = cmp.Or(firstErr, err)
			if status.Code(err) == codes.Unavailable { // the relay has lost this leader too
				return nil, firstErr
			}
			running--
		case <-slow.C:
		}
		if running > 1 { // the direct connection and a relay are both being tried
			continue
		}
		if via := d.takeRelayAfterFailure(addr); via != "" {
			running++
			go func() { deliver(d.openTunnel(ctx, via, addr)) }()
		}
	}
	return nil, firstErr
}

func (d *Dialer) dialDirectly(ctx context.Context, addr string) (net.Conn, error) {
	conn, err := slowlink.Dial(ctx, addr)
	if err == nil {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.reached[addr] = time.Time{}
	}
	return conn, err
}

// takeRelayForWrongHost returns the node that can relay to the leader, if something other than the
// leader answers at the given address. Otherwise it returns "".
func (d *Dialer) takeRelayForWrongHost(addr string) (via string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.hint.leader == addr && d.hint.isWrongHost && d.hint.via != "" {
		via = d.hint.via
		d.hint = leaderHint{leader: addr} // a hint permits only one attempt to relay
	}
	return via
}

// takeRelayAfterFailure records that an address fails or is slow. It returns the node that can
// relay to it now, or "".
func (d *Dialer) takeRelayAfterFailure(addr string) (via string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	failedAt, reached := d.reached[addr]
	if reached && failedAt.IsZero() {
		failedAt = time.Now()
		d.reached[addr] = failedAt
	}
	// If the address was never reached, failedAt is the zero time, so there is no wait.
	if d.hint.leader == addr && time.Since(failedAt) >= deathWait {
		via = d.hint.via
		d.hint.via = "" // a hint permits only one attempt to relay
	}
	return via
}
