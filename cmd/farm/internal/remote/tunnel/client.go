package tunnel

import (
	"bufio"
	"context"
	"io"
	"net"
	"time"

	"github.com/hashicorp/yamux"
	"golang.org/x/sync/errgroup"
)

// dialTimeout limits the time in which a new stream names its node and reaches it.
const dialTimeout = 30 * time.Second

// Dialer connects to the node at an address.
type Dialer func(ctx context.Context, addr string) (net.Conn, error)

// Client is the end of one session on the user's machine, which can reach the farm. It sends orders
// to the worker, receives its events, and connects its streams to the nodes.
type Client struct {
	session *yamux.Session
	control net.Conn      // the stream for orders and events
	events  *bufio.Reader // reads control
}

// Connect begins a session on a link to Attach. dial serves the connections that the worker asks
// for. The session lasts until the link ends or falls silent.
func Connect(link Link, hello Hello, dial Dialer) (*Client, error) {
	if err := send(link, hello); err != nil {
		return nil, err
	}
	session, err := yamux.Client(hello.withSilenceLimit(link), sessionConfig())
	if err != nil {
		return nil, err
	}
	control, err := session.Open()
	if err != nil {
		return nil, err
	}
	c := &Client{session: session, control: control, events: bufio.NewReader(control)}
	go c.serve(dial)
	return c, nil
}

// Next waits for an event. It fails when the session is over.
func (c *Client) Next() (e Event, err error) {
	err = receive(c.events, &e)
	return e, err
}

// Send sends an order. It ignores errors, because Next reports a session that is over.
func (c *Client) Send(o Order) { _ = send(c.control, o) }

// serve connects the streams of the worker until the session is over.
func (c *Client) serve(dial Dialer) {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	var open errgroup.Group
	open.SetLimit(maxStreams)
	for {
		s, err := c.session.AcceptStream()
		if err != nil {
			return
		}
		if !open.TryGo(func() error { return forward(ctx, stream{s}, dial) }) {
			_ = s.Close()
		}
	}
}

// forward reads the address of a node from a stream, and answers with the error of dial or an empty
// text. Then it copies in both directions until one side closes.
func forward(ctx context.Context, worker net.Conn, dial Dialer) error {
	defer worker.Close()
	dialing, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	var addr string
	stopTimeout := context.AfterFunc(dialing, func() { worker.Close() })
	if err := receive(worker, &addr); err != nil {
		return err
	}
	stopTimeout()
	node, err := dial(dialing, addr)
	if err != nil {
		return send(worker, err.Error())
	}
	defer node.Close()
	if err := send(worker, ""); err != nil {
		return err
	}
	ended := make(chan error, 2)
	go func() { ended <- copyAll(node, worker) }()
	go func() { ended <- copyAll(worker, node) }()
	select {
	case err := <-ended:
		return err
	case <-ctx.Done():
		return nil
	}
}

func copyAll(to io.Writer, from io.Reader) error {
	_, err := io.Copy(to, from)
	return err
}
