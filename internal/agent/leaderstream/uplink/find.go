package uplink

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"farm/internal/api"
	"farm/internal/credential"
)

// Times of the search for the leader.
const (
	askNextAfter = 200 * time.Millisecond // wait for a node before the next one is asked too
	askTimeout   = 20 * time.Second       // a busy node lets handshakes wait
	// The pause between two questions to a node doubles up to pauseMax, which leaves time to reach
	// a new leader within a lease. After slowAfter all leases are over, and pauseSlow applies.
	pauseMin  = 100 * time.Millisecond
	pauseMax  = 600 * time.Millisecond
	slowAfter = time.Minute
	pauseSlow = 2 * time.Second
	warnFirst = 3 * time.Second
	warnEvery = 10 * time.Second
	// refreshEvery is the longest time between two questions to a leader for the members.
	refreshEvery = time.Minute
	// levelWait is the time that a leader has to raise its farm to api.FloorLevel. A new farm
	// begins at level 1, and a leader of the last release raises the level only after all members
	// have answered.
	levelWait = 10 * time.Second
)

var errNoAnswer = errors.New("no node answers")

// answer is the reply of one node.
type answer struct {
	addr     string
	location *api.Location
	err      error
	channel  *credential.Channel // only if the node is a leader that the worker can use; the receiver must close it
}

// search is one search for the leader. It asks one node first, and further nodes after each error
// and each askNextAfter. So a node that hangs delays it little, and a worker rarely connects to
// more than two nodes.
type search struct {
	*Link
	ctx     context.Context
	cluster string // empty until the worker has found its first leader
	named   string // ID of the farm in the first answer; the addresses in the answers belong to it
	answers chan answer
	asked   map[string]bool
	waiting []string  // addresses that have not been asked, in order
	tooOld  time.Time // when a node first reported too low a level

	// successor notices if only another farm answers at the addresses in Config.Join.
	successor credential.Successor
}

// findLeader returns a connection to the leader. It fails only if ctx ends, or if the farm refuses
// the worker, see Refusal.
func (l *Link) findLeader(ctx context.Context) (*route, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	s := &search{Link: l, ctx: ctx, answers: make(chan answer), asked: map[string]bool{}}
	s.cluster, s.waiting = l.known()
	next, warn := time.NewTicker(askNextAfter), time.NewTicker(warnFirst)
	defer next.Stop()
	defer warn.Stop()
	reason := errNoAnswer
	for s.askNext(); ; {
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-next.C:
			s.askNext()
		case <-warn.C:
			warn.Reset(warnEvery)
			l.cfg.Log.Warn("this worker cannot reach the leader, and keeps trying", "reason", reason)
		case a := <-s.answers:
			if a.channel != nil {
				l.remember(a.location)
				// The node is a leader that the worker can use.
				return &route{a.channel, a.addr, a.location.Cluster}, nil
			}
			if err := s.refusalIn(a); err != nil {
				return nil, err
			}
			if a.err != nil {
				reason = fmt.Errorf("%s: %s", a.addr, status.Convert(a.err).Message())
				if s.cluster == "" && s.named == "" {
					reason = fmt.Errorf("%w; --join needs the --listen or --advertise address of a node", reason)
				}
				s.askNext()
			} else {
				s.follow(a.addr, a.location)
				if a.location.Leader == "" {
					reason = fmt.Errorf("%s knows no leader", a.addr)
				} else if isBelowFloor(a.location) {
					reason = fmt.Errorf("the farm still has feature level %d", a.location.Level)
				} else if errors.Is(reason, errNoAnswer) {
					reason = fmt.Errorf("%s names the leader %s, which does not answer", a.addr, a.location.Leader)
				}
			}
		}
	}
}

// known returns the ID of the farm, and the addresses to ask in random order. The last leader comes
// last, because its stream has ended. The node that has named it comes first, because the worker
// may reach no other.
func (l *Link) known() (cluster string, addrs []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	addrs = slices.Concat(l.nodes, l.cfg.Join)
	rand.Shuffle(len(addrs), func(i, j int) { addrs[i], addrs[j] = addrs[j], addrs[i] })
	if i := slices.Index(addrs, l.guide); i > 0 {
		addrs[0], addrs[i] = addrs[i], addrs[0]
	}
	if r := l.leader.Load(); r != nil {
		addrs = append(slices.DeleteFunc(addrs, func(a string) bool { return a == r.addr }), r.addr)
	}
	return l.cluster, addrs
}

func (l *Link) remember(at *api.Location) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.cluster, l.nodes = at.Cluster, at.Nodes
}

// followMembers keeps the addresses of the members up to date until ctx ends. All other nodes may
// be replaced under one leader.
func (l *Link) followMembers(ctx context.Context, r *route) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(l.refresh/2 + rand.N(l.refresh/2)):
		}
		if at, err := api.NewLocatorClient(r).Locate(l.outgoing(ctx, r.cluster), &api.LocateRequest{}); err == nil && at.Leads {
			l.remember(at)
		}
	}
}

// recordGuide records that the node at addr has named the leader, and can relay to it.
func (l *Link) recordGuide(addr, leader string) {
	l.dialer.Named(addr, leader)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.guide = addr
}

// follow asks the leader that a node has named, and records the other members.
func (s *search) follow(from string, at *api.Location) {
	s.named = cmp.Or(s.named, at.Cluster)
	if at.Leader != "" && !at.Leads {
		s.recordGuide(from, at.Leader)
	}
	s.ask(at.Leader)
	for _, addr := range at.Nodes {
		if !s.asked[addr] && !slices.Contains(s.waiting, addr) {
			s.waiting = append(s.waiting, addr)
		}
	}
}

func (s *search) askNext() {
	for len(s.waiting) > 0 {
		addr := s.waiting[0]
		s.waiting = s.waiting[1:]
		if s.ask(addr) {
			return
		}
	}
}

// ask begins to ask a node, and reports whether that node is new.
func (s *search) ask(addr string) bool {
	if addr == "" || s.asked[addr] {
		return false
	}
	s.asked[addr] = true
	cluster := s.cluster
	if !slices.Contains(s.cfg.Join, addr) { // on the worker's network, the address can belong to another farm
		cluster = cmp.Or(cluster, s.named)
	}
	go s.keepAsking(addr, cluster)
	return true
}

// keepAsking asks a node of a cluster until the search ends. The cluster can be empty.
func (s *search) keepAsking(addr, cluster string) {
	var channel *credential.Channel
	hangUp := func() {
		if channel != nil {
			channel.Close()
			channel = nil
		}
	}
	defer hangUp()
	for began, pause := time.Now(), pauseMin; ; pause = min(2*pause, pauseMax) {
		a := answer{addr: addr}
		if channel == nil {
			channel, a.err = s.connect(addr, grpc.WithContextDialer(s.dialNode()))
		}
		if a.err == nil {
			a.location, a.err = s.locate(channel, cluster)
		}
		switch at := a.location; {
		case a.err != nil:
			s.dialer.Failed(addr)
			hangUp() // gRPC would wait ever longer before it connects again
		case at.Leads && at.Cluster != "" && at.Level >= api.FloorLevel:
			a.channel = channel
		case !at.Leads && at.Leader == addr:
			hangUp() // the leader's address is forwarded to another node, so the next connection needs a relay
		}
		select {
		case <-s.ctx.Done():
			return
		case s.answers <- a:
		}
		if a.channel != nil {
			channel = nil // the receiver owns the channel now, so hangUp must not close it
			return
		}
		if time.Since(began) > slowAfter {
			pause = pauseSlow
		}
		select {
		case <-s.ctx.Done():
			return
		case <-time.After(pause/2 + rand.N(pause/2)):
		}
	}
}

func (s *search) locate(channel *credential.Channel, cluster string) (*api.Location, error) {
	ctx, cancel := context.WithTimeout(s.outgoing(s.ctx, cluster), askTimeout)
	defer cancel()
	at, err := api.NewLocatorClient(channel).Locate(ctx, &api.LocateRequest{})
	return at, channel.Explain(err)
}

// isBelowFloor reports whether a node leads a farm whose feature level is too low for this worker.
func isBelowFloor(at *api.Location) bool { return at.Leads && at.Level < api.FloorLevel }

// olderFarm returns the refusal for a farm that is older than the last release.
func olderFarm(evidence string) error {
	return status.Errorf(codes.PermissionDenied, "%s, but this worker needs feature level %d: upgrade all nodes to release 0.%[2]d or later, "+
		"and start them without --hold-level", evidence, api.FloorLevel)
}

// refusalIn returns an error if an answer makes the search pointless. Once the worker has found its
// farm, only that farm can refuse it: another one may have taken the address of a node. But the
// search also ends if only another farm has answered for some time.
func (s *search) refusalIn(a answer) error {
	first := s.cluster == "" // the worker has not found its farm yet
	if a.err == nil && a.location.Cluster != "" {
		s.successor = credential.Successor{}
	} else if !first && slices.Contains(s.cfg.Join, a.addr) {
		s.successor.Record(a.addr, a.err)
	}
	switch {
	case s.successor.Err() != nil:
		return status.Error(codes.PermissionDenied, s.successor.Err().Error())
	case a.err == nil && isBelowFloor(a.location):
		if s.tooOld.IsZero() {
			s.tooOld = time.Now()
		}
		if time.Since(s.tooOld) > levelWait {
			return olderFarm(fmt.Sprint("the farm has feature level ", a.location.Level))
		}
	case first && status.Code(a.err) == codes.Unimplemented:
		return olderFarm("the node at " + a.addr + " runs an older version of farm")
	case first && credential.Untrusted(a.err) && slices.Contains(s.cfg.Join, a.addr):
		return status.Errorf(codes.Unauthenticated, "the token does not fit the farm at %s: %v", a.addr, a.err)
	case status.Code(a.err) == codes.Unauthenticated && s.cfg.Token == nil:
		return status.Error(codes.Unauthenticated, `this farm is secured: create a token with "farm token create --worker", and pass it with --token or --token-file`)
	case Refusal(a.err) != nil:
		return a.err
	}
	return nil
}
