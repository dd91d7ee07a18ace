package remote

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"farm/cmd/farm/internal/remote/slurm"
	"farm/cmd/farm/internal/view/usage"
	"farm/internal/credential"
	"farm/tasks"
)

// This file has the Fleet, which is the set of workers that one command starts with --ssh or
// --slurm. With --ssh, each host has a goroutine (host.run) that logs in, copies this binary if
// necessary, and keeps a worker connected. With --slurm, an allocator asks Slurm for machines as
// the work needs them.

const (
	// maxLogins limits the logins that begin within loginTime. By default, a jump host refuses some
	// of more than ten.
	maxLogins = 8
	loginTime = 3 * time.Second
	// stragglerTime is the time for which Await still waits for the other hosts when the first has
	// a worker.
	stragglerTime = 2 * time.Second
	// stallTime is the time without a login or progress of a copy, after which work that can begin
	// elsewhere does so.
	stallTime = 30 * time.Second
)

// Config describes the workers of a Fleet.
type Config struct {
	Hosts []string     // from ParseHosts
	Slurm *SlurmConfig // takes the place of Hosts; can be nil
	Flags []string     // of "farm worker", without those for the farm, the name and the format of the log
	// NeedsSandbox refuses a host on which the sandbox does not work. Otherwise the worker of such
	// a host runs the work of the client's token without the sandbox.
	NeedsSandbox bool
	// NoSandbox makes the workers run the work of the client's token without the sandbox, and
	// refuse all other programs and commands.
	NoSandbox bool
	// Notify gets each notice, and Ready the line with which a new worker says that it is ready.
	// Ready can be nil. The calls never overlap.
	Notify func(Notice)
	Ready  func(host, line string)
}

// flagName returns the name of the flag that starts the workers.
func (c Config) flagName() string {
	if c.Slurm != nil {
		return ViaSlurm
	}
	return "ssh"
}

// checkPrograms returns an error if this machine lacks a program that starts the workers.
func (c Config) checkPrograms() error {
	programs, remedy := []string{"ssh"}, "install the client of OpenSSH"
	if c.Slurm != nil {
		programs, remedy = slurm.Programs, "run this command on a login machine of the cluster"
	}
	for _, program := range programs {
		if _, err := exec.LookPath(program); err != nil {
			return fmt.Errorf("%s: %w", remedy, err)
		}
	}
	return nil
}

// Fleet has one worker on each of some hosts, or in each of some allocations of Slurm. Create it
// with Start.
type Fleet struct {
	cfg         Config
	binary      *binary
	token       *token
	owner       *tasks.TokenInfo // of the client; nil in an open farm
	nodes       *nodes
	secretFlags []string      // flags that make a worker hide the client's credentials
	loginSlots  chan struct{} // has an element for each login that has just begun

	folders       folders       // the cache folders for the binary, which hosts can share
	handOverAfter time.Duration // time after which a stalled copy no longer holds up other hosts

	// The context draining is cancelled when the workers must take no more tasks. The context
	// ending is cancelled when they must also return their attempts.
	draining, ending context.Context
	drain, end       context.CancelFunc

	mu       sync.Mutex
	expected map[string]bool // the hosts whose workers are being started or connected again

	callbackMu    sync.Mutex    // serializes the calls of cfg.Notify and cfg.Ready
	progress      chan struct{} // gets an element when a suitable host accepts a login, or a piece of the binary
	working       chan struct{} // closed when the first worker is ready, or Slurm has accepted the first allocation
	recordReady   func()        // closes working
	settled       chan struct{} // closed when each host is settled: it has had a ready worker, has ended, or is overdue
	ended         chan struct{} // closed when no host has a worker any more
	err           error         // why the fleet has failed; valid once ended is closed
	pendingReason atomic.Value  // a string: Slurm's reason why the oldest allocation is pending
	shunned       sync.Map      // the names of the machines on which no new worker may start
}

// Start starts the workers in the background. They run until Close, even if ctx ends.
func Start(ctx context.Context, client *tasks.Client, cfg Config) (*Fleet, error) {
	f, err := prepare(ctx, client, cfg)
	if err != nil {
		return nil, fmt.Errorf("--%s: %w", cfg.flagName(), err)
	}
	f.ending, f.end = context.WithCancel(context.WithoutCancel(ctx))
	f.draining, f.drain = context.WithCancel(f.ending)
	go f.token.keepRenewed(f.ending, func(err error) {
		text := fmt.Sprintf("the workers of --%s lose their access within %v, unless this passes: %v", cfg.flagName(), tasks.RenewedTokenLifetime, err)
		f.notify(Notice{Level: slog.LevelWarn, Text: text})
	})
	if cfg.Slurm != nil {
		f.startAllocations()
	} else {
		f.startHosts()
	}
	return f, nil
}

// startHosts begins to log in to the hosts.
func (f *Fleet) startHosts() {
	var unsettled, running sync.WaitGroup
	var failures atomic.Int64
	unsettled.Add(len(f.cfg.Hosts))
	for _, name := range f.cfg.Hosts {
		f.addExpected(name)
		running.Go(func() {
			if failed := f.newHost(name, unsettled.Done).run(); failed {
				failures.Add(1)
			}
		})
	}
	go func() {
		unsettled.Wait()
		close(f.settled)
		running.Wait()
		if int(failures.Load()) == len(f.cfg.Hosts) {
			f.err = errNoWorker
		}
		close(f.ended)
	}()
}

// prepare returns a fleet with its binary and its token.
func prepare(ctx context.Context, client *tasks.Client, cfg Config) (*Fleet, error) {
	if runtime.GOOS != "linux" {
		return nil, usage.Errorf("the hosts get a copy of this binary, so this machine needs Linux as they do")
	}
	if err := cfg.checkPrograms(); err != nil {
		return nil, err
	}
	status, err := leaderStatus(ctx, client)
	if err != nil {
		return nil, err
	}
	f := newFleet(cfg)
	f.owner = status.Security.Token
	f.nodes = &nodes{client: client, members: status.Nodes}
	f.secretFlags = secretFlags()
	if f.binary, err = openBinary("/proc/self/exe"); err != nil {
		return nil, err
	}
	if f.token, err = createToken(ctx, client, cfg.flagName(), status.Security); err != nil {
		return nil, errors.Join(err, f.binary.file.Close())
	}
	return f, nil
}

// leaderStatus returns the status of the farm as its leader sees it.
func leaderStatus(ctx context.Context, client *tasks.Client) (*tasks.Status, error) {
	const stale = false
	return client.PeekStatus(ctx, stale)
}

func newFleet(cfg Config) *Fleet {
	f := &Fleet{
		cfg: cfg, handOverAfter: handOverTime, expected: map[string]bool{},
		loginSlots: make(chan struct{}, maxLogins), progress: make(chan struct{}, 1),
		working: make(chan struct{}), settled: make(chan struct{}), ended: make(chan struct{}),
	}
	f.recordReady = sync.OnceFunc(func() { close(f.working) })
	return f
}

// workerArgs returns all flags of the worker with a name.
func (f *Fleet) workerArgs(name string) []string {
	args := []string{"--name=" + name, "--join=" + strings.Join(f.nodes.client.Addrs(), ","), "--log-format=text"}
	if f.owner != nil && !f.cfg.NeedsSandbox {
		args = append(args, "--sandbox-optional-for="+f.owner.ID)
	}
	if f.owner != nil && f.cfg.NoSandbox {
		args = append(args, "--"+NoSandboxFlag+"="+f.owner.ID)
	}
	if f.UsesSlurm() && f.cfg.Slurm.Job != "" {
		args = append(args, "--"+JobFlag+"="+f.cfg.Slurm.Job)
	}
	if f.UsesSlurm() && f.cfg.Slurm.OneAttempt {
		args = append(args, "--"+OneAttemptFlag, "--slots=1")
	}
	return slices.Concat(args, f.secretFlags, f.cfg.Flags)
}

// The hidden flags of the workers.
const (
	ConfigFlag     = "client-config"     // the configuration folder of the client
	NoSandboxFlag  = "no-sandbox-for"    // the token of the client
	JobFlag        = "slurm-job"         // the job to which the allocation belongs
	OneAttemptFlag = "slurm-one-attempt" // the worker runs only one attempt
)

// secretFlags returns the flags that make a remote worker hide the client's credentials from tasks,
// as a local worker would. A host can share these files with this machine, but its worker could not
// find them itself: it starts in another folder and with other variables.
func secretFlags() (flags []string) {
	for _, path := range credential.Places() {
		if stored := credential.StoredPath(path); stored != "" {
			flags = append(flags, "--local-folder="+stored)
		}
	}
	// That folder has the client's notes about the nodes.
	if dir, err := credential.ConfigFolder(); err == nil {
		flags = append(flags, "--"+ConfigFlag+"="+credential.StoredPath(dir))
	}
	return flags
}

// acquireLoginSlot waits until another login may begin. The caller must call release when the host
// has answered.
func (f *Fleet) acquireLoginSlot(ctx context.Context) (release func(), err error) {
	select {
	case f.loginSlots <- struct{}{}:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	release = sync.OnceFunc(func() { <-f.loginSlots })
	time.AfterFunc(loginTime, release) // hosts that are down must not hold up the others
	return release, nil
}

func (f *Fleet) notify(n Notice) {
	f.callbackMu.Lock()
	defer f.callbackMu.Unlock()
	f.cfg.Notify(n)
}

func (f *Fleet) reportReady(host, line string) {
	f.callbackMu.Lock()
	defer f.callbackMu.Unlock()
	if f.cfg.Ready != nil {
		f.cfg.Ready(host, line)
	}
	f.recordReady()
}

// errNoWorker is the error if no host has had a ready worker. Notices have given the reasons.
var errNoWorker = fmt.Errorf("--ssh: %w: no host has a worker", tasks.ErrUnavailable)

func (f *Fleet) recordProgress() {
	select {
	case f.progress <- struct{}{}:
	default:
	}
}

// Await waits until a worker is ready, and then briefly for the others. It fails if no host can
// give one. If the work can begin on other workers, Await gives up without an error when stallTime
// has passed since the last login or progress of a copy.
func (f *Fleet) Await(ctx context.Context, canBeginElsewhere bool) (gaveUp bool, err error) {
	var stalled <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return false, context.Cause(ctx)
		case <-f.progress:
			if canBeginElsewhere {
				stalled = time.After(stallTime)
			}
		case <-stalled:
			return true, nil
		case <-f.working:
			return false, f.awaitOthers(ctx)
		case <-f.settled:
			return false, f.awaitOthers(ctx)
		}
	}
}

// awaitOthers waits briefly for the hosts that are not settled, which means neither ready, ended
// nor overdue. It fails if all are settled without a worker.
func (f *Fleet) awaitOthers(ctx context.Context) error {
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-time.After(stragglerTime):
		return nil
	case <-f.settled:
	}
	select {
	case <-f.working:
		return nil
	default:
		return errNoWorker
	}
}

func (f *Fleet) addExpected(host string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.expected[host] = true
}

func (f *Fleet) removeExpected(host string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.expected, host)
}

// Expected returns the hosts whose workers the fleet is starting or connecting again, in
// alphabetical order.
func (f *Fleet) Expected() []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Sorted(maps.Keys(f.expected))
}

// Drain makes the workers finish their running attempts and end.
func (f *Fleet) Drain() { f.drain() }

// Ended returns a channel that is closed when no host has a worker any more.
func (f *Fleet) Ended() <-chan struct{} { return f.ended }

// Err returns an error if all hosts have failed, or if the submissions to Slurm have stopped. The
// fleet must have ended.
func (f *Fleet) Err() error { return f.err }

// UsesSlurm reports whether the workers run in allocations. f can be nil.
func (f *Fleet) UsesSlurm() bool { return f != nil && f.cfg.Slurm != nil }

// Flag returns the flag that has started the fleet.
func (f *Fleet) Flag() string { return "--" + f.cfg.flagName() }

// Close makes the workers return their attempts and end, and revokes their token.
func (f *Fleet) Close() {
	f.end()
	<-f.ended
	_ = f.binary.file.Close()
	if err := f.token.remove(f.ending); err != nil {
		f.notify(Notice{Level: slog.LevelWarn, Text: err.Error()})
	}
}
