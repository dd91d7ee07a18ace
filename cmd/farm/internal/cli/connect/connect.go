// Package connect finds the farm of a command, starts a local one if necessary, and connects to it.
// It never prints data.
//
// A local farm is a group of nodes on this machine, with its data in the folder .farm. If none is
// running, a command starts a temporary one. Each other command that uses this farm has a claim on
// it, and the farm ends with the last claim. A temporary farm holds (pauses) the unfinished jobs of
// earlier commands that run in the user's folder (--here), so that they do not write there unasked.
package connect

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cli/cmdline"
	"farm/cmd/farm/internal/view/console"
	"farm/cmd/farm/internal/view/usage"
	"farm/internal/base/disk/datafolder"
	"farm/internal/base/net/hosts"
	"farm/internal/credential"
	"farm/internal/work/resources/offer"
	"farm/internal/work/taskopts"
	"farm/localfarm"
	"farm/tasks"
)

// DialTimeout limits the time for the first connection to a farm, without the lookup of its name.
const DialTimeout = 5 * time.Second

// Connector connects one command to its farm.
type Connector struct {
	io *console.Streams
	// Connect returns a client for the value of --addr. Without an address it can start a
	// local farm. Tests replace it.
	Connect func(ctx context.Context, addr string) (*Connection, error)
	// ConnectRunning is Connect that never starts a farm. Completion uses it.
	ConnectRunning func(ctx context.Context, addr string) (*Connection, error)
	// OnlyReads is true for commands that must not create a farm.
	OnlyReads bool
	// LeastSlots is the number of slots that a local farm gets at least, if this command starts it.
	LeastSlots int
	// AsksForResources is true if the work of the command asks for CPUs, memory or other resources.
	// Only the first node of a local farm offers them, so only its slots count.
	AsksForResources bool
	// NoSandbox is true if a local farm that this command starts runs programs and commands without
	// the sandbox.
	NoSandbox bool
	// Subjects are the IDs that the command names. The command does not tell the user that these
	// jobs are held.
	Subjects []string

	// See pipe.go.
	hasPassedOn   bool // the next command of a pipe takes over the local farm
	followsInPipe bool // this command has claimed the local farm of the previous one in a pipe
}

// New returns a Connector that writes its messages to streams.
func New(streams *console.Streams) *Connector {
	f := &Connector{io: streams, ConnectRunning: connectRunning}
	f.Connect = f.connectFarm
	return f
}

// Connection is a client with the resources that must be released after it.
type Connection struct {
	*tasks.Client
	release     func() // gives up the claim on a local farm, or stops the farm; can be nil
	startedFarm bool   // whether this command started the farm and will stop it
	temporary   bool   // whether the farm is temporary; only such a farm holds jobs

	lacks map[string]string // by kind of work: why the local nodes cannot run it
}

// Close closes the client and releases the resources.
func (c *Connection) Close() {
	_ = c.Client.Close() // the command has already received all answers that it needs
	if c.release != nil {
		c.release()
	}
}

// StartedFarm reports whether this command has started the farm, whose workers then have its
// environment.
func (c *Connection) StartedFarm() bool { return c.startedFarm }

// IsTemporary reports whether the farm ends with the commands that use it.
func (c *Connection) IsTemporary() bool { return c.temporary }

// LetFarmStop gives up the claim that a connection from ConnectRunning has on a local farm. The
// command that has started a temporary farm waits for all claims before it ends. So a command that
// runs until it is stopped must not keep its claim.
func (c *Connection) LetFarmStop() {
	if c.release != nil {
		c.release()
		c.release = nil
	}
}

// With connects to a farm, calls fn, and closes the connection.
func (c *Connector) With(cliCtx *cli.Context, fn func(ctx context.Context, conn *Connection) error) error {
	conn, err := c.Connect(cliCtx.Context, cliCtx.String("addr"))
	if err != nil {
		return err
	}
	defer conn.Close()
	return fn(cliCtx.Context, conn)
}

// Action returns the action of a verb that needs a connection. It checks the number of the
// arguments first, as cmdline.Action does.
func (c *Connector) Action(minArgs, maxArgs int, do func(ctx context.Context, conn *Connection, cliCtx *cli.Context, args []string) error) cli.ActionFunc {
	return cmdline.Action(minArgs, maxArgs, func(cliCtx *cli.Context, args []string) error {
		return c.With(cliCtx, func(ctx context.Context, conn *Connection) error { return do(ctx, conn, cliCtx, args) })
	})
}

// connectFarm connects to the nodes of addr. Without an address it connects to the local
// farm of this folder or of the nearest one above, and starts that farm if it is not
// running. If there is no such folder, it prefers the farm of a login to a new one.
func (c *Connector) connectFarm(ctx context.Context, addr string) (*Connection, error) {
	for {
		conn, err := connectRunning(ctx, addr)
		// In a pipe, the first command has already named the held jobs.
		if err == nil && conn.temporary && !c.followsInPipe {
			c.reportAllHeld(ctx, conn)
		}
		if !errors.Is(err, localfarm.ErrNotRunning) {
			return conn, err
		}
		dir, found := datafolder.FindLocal()
		if !found && c.OnlyReads {
			return nil, ErrNoFarm
		}
		conn, err = c.startLocal(ctx, dir)
		if !errors.Is(err, localfarm.ErrInUse) {
			return conn, err
		}
		// Another command has started the farm meanwhile, so connect again.
	}
}

// connectRunning is connectFarm without the start: if no farm is running, it returns
// localfarm.ErrNotRunning.
func connectRunning(ctx context.Context, addr string) (*Connection, error) {
	addr = credential.OrLogin(addr)
	if addr == "" {
		dir, _ := datafolder.FindLocal()
		attached, err := localfarm.Attach(ctx, dir)
		if err != nil {
			return nil, err
		}
		return dialAttached(ctx, attached)
	}
	addrs, err := SplitAddrs(addr)
	if err != nil {
		return nil, err
	}
	client, err := DialWith(ctx, tasks.Options{}, addrs)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", addr, err)
	}
	return &Connection{Client: client}, nil
}

// OfferOnce returns the arguments with which the first node of a local farm offers the resources of
// the machine. The other nodes offer none, because they would book the same ones again.
func OfferOnce(o offer.Offer) func(node int) []string {
	first := []string{"--cpus", strconv.Itoa(o.CPUs), "--memory", fmt.Sprint(o.Memory, "B")}
	for name, units := range o.Units {
		// The final comma makes a single unit a list, and not a count.
		first = append(first, "--resource", name+"="+strings.Join(units, ",")+",")
	}
	return func(node int) []string {
		if node == 0 {
			return first
		}
		return []string{"--no-resources"}
	}
}

// startLocal starts the farm in dir. Closing the connection stops the farm.
func (c *Connector) startLocal(ctx context.Context, dir string) (*Connection, error) {
	args, err := LogStoreArgs(c.io, dir)
	if err != nil {
		return nil, err
	}
	c.io.Message("starting a local farm of three nodes in %s for this command (\"farm dev\" keeps one running)", dir)
	cluster, err := localfarm.Start(ctx, localfarm.ClusterOptions{
		Dir:        dir,
		AnyPorts:   true,
		Args:       args,
		NodeArgs:   OfferOnce(offer.Offer{}),
		NodeSlots:  c.nodeSlots(),
		NoSandbox:  c.NoSandbox,
		BeforeWork: c.holdEarlierJobs,
		OnExit:     c.firstExitReporter(),
	})
	if err != nil {
		return nil, fmt.Errorf("start a local farm: %w", err)
	}
	// If the nodes cannot run some kind of work, only a command that needs this kind reports it.
	reportMissingSandbox(c.io, cluster)
	conn, err := dialOrRelease(ctx, cluster.Addrs(), func() {
		c.awaitOtherCommands(ctx, cluster)
		if err := cluster.Stop(); err != nil {
			c.io.Message("stop the local farm: %v", err)
		}
	})
	if err == nil {
		conn.startedFarm = true
		conn.temporary = true
		conn.lacks = cluster.LacksByKind()
	}
	return conn, err
}

// firstExitReporter returns a function that prints why a node of a local farm has ended, but only
// for the first such exit. Nothing restarts these nodes, and the command would otherwise report
// only that the farm is unreachable.
func (c *Connector) firstExitReporter() func(int, error) {
	var first sync.Once
	return func(_ int, err error) {
		first.Do(func() { c.io.Message("%v", err) })
	}
}

// dialOrRelease connects to addrs. After an error it calls release; otherwise closing the
// connection does.
func dialOrRelease(ctx context.Context, addrs []string, release func()) (*Connection, error) {
	client, err := DialWith(ctx, tasks.Options{}, addrs)
	if err != nil {
		release()
		return nil, err
	}
	return &Connection{Client: client, release: release}, nil
}

// DialWith connects to addrs within DialTimeout.
func DialWith(ctx context.Context, options tasks.Options, addrs []string) (*tasks.Client, error) {
	dialCtx, cancel := hosts.WithTimeout(ctx, DialTimeout)
	defer cancel()
	client, err := options.Dial(taskopts.FollowingEngine(dialCtx), addrs...)
	// After an interruption, its cause says more than the error of the dial.
	if err != nil && ctx.Err() != nil && !errors.Is(err, tasks.ErrTimeout) {
		return nil, context.Cause(ctx)
	}
	return client, err
}

// SplitAddrs returns the addresses in a list with commas.
func SplitAddrs(s string) ([]string, error) {
	var out []string
	for a := range strings.SplitSeq(s, ",") {
		a = strings.TrimSpace(a)
		if a == "" {
			continue
		}
		if !strings.Contains(a, ":") || strings.HasPrefix(a, "http://") || strings.HasPrefix(a, "https://") {
			return nil, usage.Errorf("%q must have the form HOST:PORT", a)
		}
		out = append(out, a)
	}
	if len(out) == 0 {
		return nil, usage.Errorf("no address in %q", s)
	}
	return out, nil
}

// TokenFor returns the token that commands use with a value of --addr, or nil.
func TokenFor(ctx context.Context, addr string) (*credential.Token, error) {
	addr = credential.OrLogin(addr)
	if addr != "" {
		addrs, err := SplitAddrs(addr)
		if err != nil {
			return nil, err
		}
		return credential.Find(addrs)
	}
	dir, _ := datafolder.FindLocal()
	local, err := localfarm.Attach(ctx, dir)
	if errors.Is(err, localfarm.ErrNotRunning) {
		return credential.FromEnvironment()
	} else if err != nil {
		return nil, err
	}
	defer local.Release()
	return credential.Find(local.Addrs)
}

// WarnLocalFarmStops tells the user that unfinished work stops with a local farm that this
// command or its pipe has started.
func (c *Connector) WarnLocalFarmStops(conn *Connection) {
	if conn.startedFarm || (conn.temporary && c.followsInPipe) {
		c.io.Message("the local farm stops with this command; the work continues when a farm runs in this folder again")
	}
}
