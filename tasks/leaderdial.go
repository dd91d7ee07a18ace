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
	conn  *conn.Conn
	relay *relay.Dialer
	next  string // address of the leader from a node's answer; empty: start with the client's node
	// failed reports whether the last stream has failed before the leader's first answer.
	failed bool
}

func newLeaderDialer(c *conn.Conn, log *slog.Logger) *leaderDialer {
	return &leaderDialer{conn: c, relay: relay.NewDialer(relay.Config{Connect: c.Dial, WithCluster: c.WithCluster, Log: log})}
}

func (d *leaderDialer) dial(ctx context.Context) (leaderstream.Stream, error) {
	// Fails if another farm has taken over the addresses.
	if err := d.conn.CheckSuccessor(); err != nil {
		return nil, err
	}
	addr, err := d.nextAddress(ctx)
	if err != nil {
		return nil, err
	}
	defer conn.AwaitDialTurn(ctx, addr)()
	client, err := d.conn.Dial(addr, grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(api.MaxWorkerMessage)), grpc.WithContextDialer(d.relay.Dial))
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { client.Close() })
	g, err := api.NewWorkersClient(client).Attach(d.conn.WithCluster(ctx), grpc.ForceCodecV2(text.NewCodec(text.Repair)))
	if err != nil {
		d.recordFailure(addr)
		return nil, err
	}
	return &leaderStream{Workers_AttachClient: g, Probe: slowlink.NewProbe(g.Context()), d: d, addr: addr}, nil
}

// recordFailure records that a stream has failed without an answer of a node.
func (d *leaderDialer) recordFailure(addr string) {
	d.failed = true
	d.relay.Failed(addr)
}

// nextAddress returns the address for the next stream. After a failure it is that of the client's
// node, which may be the leader behind a forwarded port.
func (d *leaderDialer) nextAddress(ctx context.Context) (string, error) {
	failed := d.failed
	d.failed = false
	if addr := d.next; addr != "" {
		d.next = ""
		return addr, nil
	}
	own, leader, err := d.conn.WorkerAddresses(ctx)
	if err != nil || leader == "" || leader == own || failed {
		return own, err
	}
	d.relay.Named(own, leader) // permits one attempt to reach the leader through that node
	return leader, nil
}

// leaderStream adds the worker's addresses to its first message, and stores the leader's address if
// it ends with one.
type leaderStream struct {
	api.Workers_AttachClient
	*slowlink.Probe
	d        *leaderDialer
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
	if where := s.Trailer().Get(api.LeaderKey); len(where) == 1 {
		s.d.next = where[0]
		s.d.relay.Named(s.addr, where[0])
	} else if !s.welcomed {
		s.d.recordFailure(s.addr)
	}
	return nil, err
}
