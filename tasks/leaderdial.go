package tasks

import (
	"context"
	"log/slog"

	"google.golang.org/grpc"

	"farm/internal/agent/leaderstream"
	"farm/internal/agent/leaderstream/relay"
	"farm/internal/api"
	"farm/internal/base/net/slowlink"
	"farm/internal/base/text"
	"farm/tasks/internal/conn"
)

// leaderDialer opens the streams of a worker with handlers, which must lead to the leader. Any
// other node ends the stream, and names the leader's address in its trailer. If that address is out
// of reach, package relay connects through another node. Only one goroutine uses it.
type leaderDialer struct {
	conn       *conn.Conn
	relay      *relay.Dialer
	leaderHint string // address of the leader from a node's answer; empty: start with the client's node
	// lastFailed reports whether the last stream has failed before the leader's first answer.
	lastFailed bool
}

func newLeaderDialer(c *conn.Conn, log *slog.Logger) *leaderDialer {
	return &leaderDialer{conn: c, relay: relay.NewDialer(relay.Config{Connect: c.Dial, WithCluster: c.WithCluster, Log: log})}
}

func (d *leaderDialer) dial(ctx context.Context) (leaderstream.Stream, error) {
	// Give up if another farm has taken over the addresses.
	if err := d.conn.CheckSuccessor(); err != nil {
		return nil, err
	}
	addr, err := d.nextAddress(ctx)
	if err != nil {
		return nil, err
	}
	endTurn := conn.AwaitDialTurn(ctx, addr)
	defer endTurn()
	client, err := d.conn.Dial(addr, grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(api.MaxWorkerMessage)), grpc.WithContextDialer(d.relay.Dial))
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { client.Close() })
	stream, err := api.NewWorkersClient(client).Attach(d.conn.WithCluster(ctx), grpc.ForceCodecV2(text.NewCodec(text.Repair)))
	if err != nil {
		d.recordFailure(addr)
		return nil, err
	}
	return &leaderStream{Workers_AttachClient: stream, Probe: slowlink.NewProbe(stream.Context()), dialer: d, addr: addr}, nil
}

// recordFailure records that a stream has failed without an answer of a node.
func (d *leaderDialer) recordFailure(addr string) {
	d.lastFailed = true
	d.relay.Failed(addr)
}

// nextAddress returns the address for the next stream. After a failure it is that of the client's
// node, which may be the leader behind a forwarded port.
func (d *leaderDialer) nextAddress(ctx context.Context) (string, error) {
	failed := d.lastFailed
	d.lastFailed = false
	if addr := d.leaderHint; addr != "" {
		d.leaderHint = ""
		return addr, nil
	}
	connected, leader, err := d.conn.WorkerAddresses(ctx)
	if err != nil || leader == "" || leader == connected || failed {
		return connected, err
	}
	d.relay.Named(connected, leader) // permits one attempt to reach the leader through that node
	return leader, nil
}

// leaderStream adds the worker's addresses to its first message, and stores the leader's address if
// it ends with one.
type leaderStream struct {
	api.Workers_AttachClient
	*slowlink.Probe
	dialer   *leaderDialer
	addr     string
	welcomed bool // the leader has answered on this stream
}

func (s *leaderStream) Send(m *api.FromWorker) error {
	if m.Hello != nil {
		ends := slowlink.EndsOf(s.Context())
		m.Hello.LocalAddress, m.Hello.RemoteAddress = ends.Local, ends.Remote
	}
	return s.Workers_AttachClient.Send(m)
}

func (s *leaderStream) Recv() (*api.ToWorker, error) {
	m, err := s.Workers_AttachClient.Recv()
	if err == nil {
		s.welcomed = true
		return m, nil
	}
	if leader := s.Trailer().Get(api.LeaderKey); len(leader) == 1 {
		s.dialer.leaderHint = leader[0]
		s.dialer.relay.Named(s.addr, leader[0])
	} else if !s.welcomed {
		s.dialer.recordFailure(s.addr)
	}
	return nil, err
}
