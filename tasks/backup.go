package tasks

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"farm/internal/api"
	"farm/tasks/internal/conn"
)

// OpenBackup returns the whole state of the farm, with all changes that were acknowledged before
// the call. Most programs use package farm/backup instead, which checks, compresses and encrypts
// these bytes. The caller must close the reader, and ctx applies until then.
//
// Errors: ErrDenied without an admin token for the whole farm; ErrLimit if the nodes send too many
// backups, or if the caller reads too slowly; ErrUnavailable.
func (c *Client) OpenBackup(ctx context.Context) (io.ReadCloser, error) {
	begun := time.Now()
	for try := 0; ; try++ {
		addrs, err := c.backupSources(ctx)
		if err != nil {
			return nil, err
		}
		for _, addr := range addrs {
			r, openErr := c.openBackup(ctx, addr)
			switch {
			case openErr == nil:
				return r, nil
			case ctx.Err() != nil, errors.Is(openErr, ErrDenied), errors.Is(openErr, ErrClosed):
				return nil, openErr
			}
			err = openErr
		}
		if !errors.Is(err, ErrUnavailable) || time.Since(begun) > c.conn.Timeout() {
			return nil, err
		}
		c.conn.BackOff(ctx, try)
	}
}

// ConfirmBackup tells the farm that its backup of the time taken is stored completely. The metric
// farm_backup_age_seconds counts from that time. Package backup makes this call itself.
//
// It serves farm's own tools, and other programs do not need it.
func (c *Client) ConfirmBackup(ctx context.Context, taken time.Time) error {
	if _, err := c.do(ctx, &api.Call{Op: &api.Call_ConfirmBackup{ConfirmBackup: &api.ConfirmBackup{Taken: taken.UnixNano()}}}); err != nil {
		return fmt.Errorf("confirm a backup: %w", err)
	}
	return nil
}

// Unpause ends the pause of a farm that package backup has restored.
// Everything that has become due then happens, as after an outage. Paused queues and schedules stay
// paused. Unpause needs the role admin, and does nothing if the farm is not paused.
func (c *Client) Unpause(ctx context.Context) error {
	if _, err := c.do(ctx, &api.Call{Op: &api.Call_Unpause{Unpause: &api.Unpause{}}}); err != nil {
		return fmt.Errorf("end the pause: %w", err)
	}
	return nil
}

// backupSources returns the addresses at which to ask for a backup. Followers come first, because
// they have less work than the leader.
func (c *Client) backupSources(ctx context.Context) (addrs []string, err error) {
	r, err := c.do(ctx, &api.Call{Stale: true, Op: &api.Call_Status{Status: &api.GetStatus{}}})
	if err != nil {
		return nil, err
	}
	node, err := c.conn.Current(ctx)
	if err != nil {
		return nil, err
	}
	for _, n := range r.GetStatus().GetNodes() {
		if n.Id == r.GetStatus().Leader {
			addrs = append(addrs, n.Api)
		} else {
			addrs = slices.Insert(addrs, 0, n.Api)
		}
	}
	if !slices.Contains(addrs, node.Addr) { // the client may reach the farm only through a proxy
		addrs = append(addrs, node.Addr)
	}
	return addrs, nil
}

// backupReader reads a backup on its own connection, so that it delays no other call.
type backupReader struct {
	addr    string
	ctx     context.Context
	cancel  context.CancelCauseFunc
	timeout time.Duration // longest silence of the node
	stream  api.Farm_BackupClient
	unread  []byte
	err     error
}

// openBackup returns when a node has sent the first piece of a backup.
func (c *Client) openBackup(ctx context.Context, addr string) (*backupReader, error) {
	r := &backupReader{addr: addr, timeout: c.conn.Timeout()}
	r.ctx, r.cancel = context.WithCancelCause(c.conn.WithCluster(ctx))
	channel, err := c.conn.Dial(addr)
	if err == nil {
		// Closing the client ends the reader, and the end of the reader closes its connection.
		stopWatchingClient := context.AfterFunc(c.conn.Context(), func() { r.cancel(ErrClosed) })
		context.AfterFunc(r.ctx, func() {
			stopWatchingClient()
			channel.Close()
		})
		r.stream, err = api.NewFarmClient(channel).Backup(r.ctx, &api.BackupRequest{})
	}
	r.err = r.convertError(err)
	if r.err == nil {
		r.receive()
	}
	if r.err != nil {
		r.cancel(nil)
		return nil, r.err
	}
	return r, nil
}

// receive reads the next piece into unread. It gives up if the node is silent for too long.
func (r *backupReader) receive() {
	silence := time.AfterFunc(r.timeout, func() { r.cancel(conn.ErrStalled) })
	defer silence.Stop()
	m, err := r.stream.Recv()
	r.unread, r.err = m.GetData(), r.convertError(err)
}

// convertError converts an error of the stream to an error of this package.
func (r *backupReader) convertError(err error) error {
	switch cause := context.Cause(r.ctx); {
	case err == nil, errors.Is(err, io.EOF):
		return err
	case errors.Is(cause, ErrClosed):
		return ErrClosed
	case errors.Is(cause, conn.ErrStalled):
		err = cause
	case cause != nil:
		return conn.ContextError(r.ctx)
	case conn.Denial(err) != nil:
		return conn.Denial(err)
	case status.Code(err) == codes.ResourceExhausted:
		return fmt.Errorf("%w: %s", ErrLimit, status.Convert(err).Message())
	}
	return fmt.Errorf("%w: %s: %s", ErrUnavailable, r.addr, status.Convert(err).Message())
}

// Read implements io.Reader.
func (r *backupReader) Read(p []byte) (int, error) {
	for len(r.unread) == 0 && r.err == nil {
		r.receive()
	}
	n := copy(p, r.unread)
	r.unread = r.unread[n:]
	return n, r.err
}

// Close implements io.Closer.
func (r *backupReader) Close() error {
	r.cancel(nil)
	return nil
}
