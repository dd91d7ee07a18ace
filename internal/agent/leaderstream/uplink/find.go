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
	ctx             context.Context
	cluster         string // empty until the worker has found its first leader
	answeredCluster string // ID of the farm in the first answer; the addresses in the answers belong to it
	answers         chan answer
	asked           map[string]bool
	waiting         []string  // addresses that have not been asked, in order
	tooOldSince     time.Time // when a node first reported too low a level

	// successor notices if a new farm has replaced the worker's farm, because only another farm
	// answers at the addresses in Config.Join.
	successor credential.Successor
}

// findLeader returns a connection to the leader. It fails only if ctx ends, or if the farm refuses
// the worker, see Refusal.
func (l *Link) findLeader(ctx context.Context) (*route, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	s := &search{Link: l, ctx: ctx, answers: make(chan answer), asked: map[string]bool{}}
	s.cluster, s.waiting = l.knownNodes()
	next, warn := time.NewTicker(askNextAfter), time.NewTicker(warnFirst)
	defer next.Stop()
	defer warn.Stop()
	reason := errNoAnswer // for the warnings
	s.askNext()
	for {
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-next.C:
			s.askNext()
		case <-warn.C:
			warn.Reset(warnEvery)
			l.cfg.Log.Warn("this worker cannot reach the leader, and keeps trying", "reason", reason)
		case reply := <-s.answers:
			if reply.channel != nil { // the node is a leader that the worker can use
				l.recordMembers(reply.location)
				return &route{Channel: reply.channel, addr: reply.addr, cluster: reply.location.Cluster}, nil
			}
			if err := s.refusalIn(reply); err != nil {
				return nil, err
			}
			reason = s.explain(reply, reason)
			if reply.err != nil {
				s.askNext()
			} else {
				s.followReferral(reply.addr, reply.location)
			}
		}
	}
}

// explain returns why the search must go on after an answer. It returns the earlier reason if that
// says more.
func (s *search) explain(reply answer, earlier error) error {
	switch {
	case reply.err != nil:
		reason := fmt.Errorf("%s: %s", reply.addr, status.Convert(reply.err).Message())
		if knowsNoFarm := s.cluster == "" && s.answeredCluster == ""; knowsNoFarm {
			return fmt.Errorf("%w; --join needs the --listen or --advertise address of a node", reason)
		}
		return reason
	case reply.location.Leader == "":
		return fmt.Errorf("%s knows no leader", reply.addr)
	case isBelowFloor(reply.location):
		return fmt.Errorf("the farm still has feature level %d", reply.location.Level)
	case errors.Is(earlier, errNoAnswer):
		return fmt.Errorf("%s names the leader %s, which does not answer", reply.addr, reply.location.Leader)
	}
	return earlier
}

// knownNodes returns the ID of the farm, and the addresses to ask in random order. The last leader
// comes last, because its stream has ended. The node that has named it comes first, because the
// worker may reach no other.
func (l *Link) knownNodes() (cluster string, addrs []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	addrs = slices.Concat(l.nodes, l.cfg.Join)
	rand.Shuffle(len(addrs), func(i, j int) { addrs[i], addrs[j] = addrs[j], addrs[i] })
	if i := slices.Index(addrs, l.referrer); i > 0 {
		addrs[0], addrs[i] = addrs[i], addrs[0]
	}
	if leader := l.leader.Load(); leader != nil {
		addrs = append(slices.DeleteFunc(addrs, func(a string) bool { return a == leader.addr }), leader.addr)
	}
	return l.cluster, addrs
}

func (l *Link) recordMembers(location *api.Location) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.cluster, l.nodes = location.Cluster, location.Nodes
}

// refreshMembers keeps the addresses of the members up to date until ctx ends. All other nodes may
// be replaced under one leader.
func (l *Link) refreshMembers(ctx context.Context, leader *route) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(l.refresh/2 + rand.N(l.refresh/2)):
		}
		location, err := api.NewLocatorClient(leader).Locate(l.callContext(ctx, leader.cluster), &api.LocateRequest{})
		if err == nil && location.Leads {
			l.recordMembers(location)
		}
	}
}

// recordReferrer records that the node at addr has named the leader, and can relay to it.
func (l *Link) recordReferrer(addr, leader string) {
	l.dialer.Named(addr, leader)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.referrer = addr
}

// followReferral asks the leader that a node has named, and records the other members.
func (s *search) followReferral(from string, location *api.Location) {
	s.answeredCluster = cmp.Or(s.answeredCluster, location.Cluster)
	if location.Leader != "" && !location.Leads {
		s.recordReferrer(from, location.Leader)
	}
	s.ask(location.Leader)
	for _, addr := range location.Nodes {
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
		cluster = cmp.Or(cluster, s.answeredCluster)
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
	began := time.Now()
	for pause := pauseMin; ; pause = min(2*pause, pauseMax) {
		reply := answer{addr: addr}
		if channel == nil {
			channel, reply.err = s.connect(addr, grpc.WithContextDialer(s.dialNode()))
		}
		if reply.err == nil {
			reply.location, reply.err = s.locate(channel, cluster)
		}
		switch location := reply.location; {
		case reply.err != nil:
			s.dialer.Failed(addr)
			hangUp() // gRPC would wait ever longer before it connects again
		case location.Leads && location.Cluster != "" && location.Level >= api.FloorLevel:
			reply.channel = channel
		case !location.Leads && location.Leader == addr:
			hangUp() // the leader's address is forwarded to another node, so the next connection needs a relay
		}
		select {
		case <-s.ctx.Done():
			return
		case s.answers <- reply:
		}
		if reply.channel != nil {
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
	ctx, cancel := context.WithTimeout(s.callContext(s.ctx, cluster), askTimeout)
	defer cancel()
	location, err := api.NewLocatorClient(channel).Locate(ctx, &api.LocateRequest{})
	return location, channel.Explain(err)
}

// isBelowFloor reports whether a node leads a farm whose feature level is too low for this worker.
func isBelowFloor(location *api.Location) bool {
	return location.Leads && location.Level < api.FloorLevel
}

// olderFarmError returns the refusal for a farm that is older than the last release.
func olderFarmError(evidence string) error {
	return status.Errorf(codes.PermissionDenied, "%s, but this worker needs feature level %d: upgrade all nodes to release 0.%[2]d or later, "+
		"and start them without --hold-level", evidence, api.FloorLevel)
}

// refusalIn returns an error if an answer makes the search pointless. Once the worker has found its
// farm, only that farm can refuse it: another one may have taken the address of a node. But the
// search also ends if only another farm has answered for some time.
func (s *search) refusalIn(reply answer) error {
	isFirstSearch := s.cluster == "" // the worker has not found its farm yet
	if reply.err == nil && reply.location.Cluster != "" {
		s.successor = credential.Successor{} // the worker's farm still answers
	} else if !isFirstSearch && slices.Contains(s.cfg.Join, reply.addr) {
		s.successor.Record(reply.addr, reply.err)
	}
	switch {
	case s.successor.Err() != nil:
		return status.Error(codes.PermissionDenied, s.successor.Err().Error())
	case reply.err == nil && isBelowFloor(reply.location):
		if s.tooOldSince.IsZero() {
			s.tooOldSince = time.Now()
		}
		if time.Since(s.tooOldSince) > levelWait {
			return olderFarmError(fmt.Sprint("the farm has feature level ", reply.location.Level))
		}
	case isFirstSearch && status.Code(reply.err) == codes.Unimplemented:
		return olderFarmError("the node at " + reply.addr + " runs an older version of farm")
	case isFirstSearch && credential.Untrusted(reply.err) && slices.Contains(s.cfg.Join, reply.addr):
		return status.Errorf(codes.Unauthenticated, "the token does not fit the farm at %s: %v", reply.addr, reply.err)
	case status.Code(reply.err) == codes.Unauthenticated && s.cfg.Token == nil:
		return status.Error(codes.Unauthenticated, `this farm is secured: create a token with "farm token create --worker", and pass it with --token or --token-file`)
	case Refusal(reply.err) != nil:
		return reply.err
	}
	return nil
}
