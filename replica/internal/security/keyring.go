package security

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"farm/internal/base/clock"
	"farm/internal/credential"
	"farm/replica/internal/background"
	"farm/replica/internal/gate"
	"farm/replica/internal/store"
	"farm/scheduler/record"
)

// Keyring has the key and the certificate of this node, and recognises the other nodes.
//
// Nodes recognise each other by the keys in record.Trust, and not by certificates. So a removed
// node gains nothing from its copy of the authority, and dates never lock a member out. Only a node
// that has no Trust yet relies on the authority in its token.
//
// The keyring can have a newer Trust than the state, because a new or returning node must recognise
// the leader before it receives the log.
type Keyring struct {
	dir, nodeID       string
	secret            credential.Secret      // private key of this node
	Key               credential.Fingerprint // identifies the secret to others
	token             *credential.Token      // with which the node was started, or nil
	foundingAuthority *credential.Authority  // authority of a token that can found a farm, or nil

	trust   atomic.Pointer[record.Trust]
	changed chan struct{} // signalled when connections may have become invalid
	// settledVersion is the version of the newest Trust that is on disk and that all
	// connections satisfy: see Settle.
	settledVersion atomic.Uint64
	conns          gate.Set // connections in both directions

	mu         sync.Mutex
	cert       *tls.Certificate
	issued     time.Time
	generation uint64 // of the authority that signed cert
}

// OpenKeyring reads the keys in a data folder, and creates the node's own key if it has none.
func OpenKeyring(dir, node string, token *credential.Token) (*Keyring, error) {
	secret, trust, err := ReadKeys(dir)
	if err == nil && secret == nil {
		secret = new(credential.NewSecret())
		err = writeChecked(dir, KeyFile, secret[:])
	}
	if err != nil {
		return nil, err
	}
	return newKeyring(dir, node, secret, trust, token)
}

// ReadKeyring is OpenKeyring without a write. If the folder has no key, the keyring is open.
func ReadKeyring(dir, node string, token *credential.Token) (*Keyring, error) {
	secret, trust, err := ReadKeys(dir)
	if err != nil {
		return nil, err
	}
	if secret == nil {
		return EmptyKeyring(), nil
	}
	return newKeyring(dir, node, secret, trust, token)
}

func newKeyring(dir, node string, secret *credential.Secret, trust *record.Trust, token *credential.Token) (k *Keyring, err error) {
	k = &Keyring{dir: dir, nodeID: node, secret: *secret, Key: secret.Fingerprint(), token: token, changed: make(chan struct{}, 1)}
	k.trust.Store(trust)
	k.settledVersion.Store(trust.Version)
	if token != nil && token.Founds() {
		k.foundingAuthority, err = credential.NewAuthority(token.Secret, nil)
	}
	return k, err
}

// EmptyKeyring returns the keyring of an open node without a data folder.
func EmptyKeyring() *Keyring {
	k := &Keyring{}
	k.trust.Store(&record.Trust{})
	return k
}

// StoredAuthority returns an authority in the form for the state.
func StoredAuthority(a *credential.Authority) record.Authority {
	return record.Authority{Certificate: a.Chain[0], PrivateKey: a.PrivateKey}
}

// AuthorityOf returns the authority of a farm, or nil if it has none.
func AuthorityOf(trust *record.Trust) *credential.Authority {
	if trust.Generation == 0 { // the first authority is generation 1
		return nil
	}
	return &credential.Authority{Chain: trust.Chain, PrivateKey: trust.PrivateKey}
}

// Stage returns the stage of the newest Trust that the node knows.
func (k *Keyring) Stage() record.Stage { return k.trust.Load().Stage }

// Open reports whether the node is unsecured: it has neither a token nor the keys of a farm.
func (k *Keyring) Open() bool { return k.token == nil && k.Stage() == record.StageOpen }

// Newcomer reports whether the node has a token, but does not know the keys of the farm yet.
func (k *Keyring) Newcomer() bool { return k.token != nil && k.Stage() == record.StageOpen }

// AwaitsTrust reports whether the node has a token, but no Trust on its disk.
func (k *Keyring) AwaitsTrust() bool { return k.token != nil && k.settledVersion.Load() == 0 }

// TrustVersion returns the version of the Trust that the node uses for all connections.
func (k *Keyring) TrustVersion() uint64 { return k.settledVersion.Load() }

// Founding returns the command that secures a new farm with the node's secret, or nil if the node
// has no such secret.
func (k *Keyring) Founding() *record.Secure {
	if k.foundingAuthority == nil {
		return nil
	}
	return &record.Secure{Stage: record.StageSecured, Authority: StoredAuthority(k.foundingAuthority), Admin: k.token.Secret.Fingerprint()}
}

// Applied learns the Trust after a log entry that the node has applied. If the entry ends a token,
// it has FollowTrust check the connections. It does not block.
func (k *Keyring) Applied(entry store.Applied) {
	k.Learn(entry.State.Trust())
	for _, cmd := range entry.Commands {
		switch record.WithoutToken(cmd).(type) {
		case *record.RemoveToken, *record.HandOverToken:
			background.Signal(k.changed)
		}
	}
}

// Learn adopts a Trust if it is newer than the known one. It does not block.
func (k *Keyring) Learn(trust *record.Trust) {
	for old := k.trust.Load(); trust.Version > old.Version; old = k.trust.Load() {
		if k.trust.CompareAndSwap(old, trust) {
			background.Signal(k.changed)
		}
	}
}

// Settle closes invalid connections and writes a new Trust to disk. Only one goroutine may call it.
func (k *Keyring) Settle() error {
	trust := k.trust.Load()
	k.conns.Recheck()
	if trust.Version == k.settledVersion.Load() {
		return nil
	}
	if err := k.WriteTrust(trust); err != nil {
		return err
	}
	k.settledVersion.Store(trust.Version)
	return nil
}

// WriteTrust replaces the Trust on disk.
func (k *Keyring) WriteTrust(trust *record.Trust) error {
	return writeChecked(k.dir, TrustFile, trust.Encode())
}

// certificate returns the certificate of this node. It issues a new one if the authority has
// changed, or if the clock has moved by credential.RenewAfter in either direction.
func (k *Keyring) certificate(now time.Time) (*tls.Certificate, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	trust := k.trust.Load()
	if k.cert != nil && k.generation == trust.Generation && now.Sub(k.issued).Abs() < credential.RenewAfter {
		return k.cert, nil
	}
	authority := AuthorityOf(trust)
	if authority == nil {
		authority = k.foundingAuthority
	}
	cert, err := authority.Issue(k.nodeID, k.secret, now)
	if err == nil {
		k.cert, k.issued, k.generation = cert, now, trust.Generation
	}
	return cert, err
}

var (
	// ErrNotMember means that a key does not belong to a member.
	ErrNotMember = errors.New("the other node is not a member of this farm, as far as this node knows")
	errNotJoined = errors.New("this node has not joined its farm yet")
)

// verifyNode checks that certificates belong to a node of this farm.
func (k *Keyring) verifyNode(chain []*x509.Certificate) error {
	trust := k.trust.Load()
	switch {
	case len(chain) == 0:
		return credential.ErrOpenFarm
	case trust.Member(credential.KeyOf(chain[0])) != nil:
		return nil
	case trust.Stage == record.StageOpen && k.token != nil: // this node is a newcomer
		return credential.VerifyFarm(chain, k.token.Authority)
	case trust.Generation > 0: // the farm has an authority
		authorities := AuthorityOf(trust).Fingerprints()
		oldest := authorities[len(authorities)-1]
		if err := credential.VerifyFarm(chain, oldest); err != nil {
			return err // the key is refused in any case, but this reason is more helpful
		}
	}
	return ErrNotMember
}

// Handshake secures a new connection to another node. It implements consensus.Guard.
func (k *Keyring) Handshake(ctx context.Context, raw net.Conn) (net.Conn, error) {
	if k.Open() {
		return k.conns.Add(raw, k.Open), nil // the connection stays valid only while the farm is open
	}
	cert, err := k.certificate(time.Unix(0, clock.Now()))
	if err != nil {
		return nil, err
	}
	var peerChain []*x509.Certificate
	conn, err := credential.Connect(ctx, raw, cert, func(chain []*x509.Certificate) error {
		peerChain = chain
		return k.verifyNode(chain)
	})
	if err != nil {
		return nil, err
	}
	return k.conns.Add(conn, func() bool { return k.verifyNode(peerChain) == nil }), nil
}

// serverTLS returns the settings for both ports of the node.
func (k *Keyring) serverTLS() *tls.Config {
	c := credential.TLSConfig()
	c.ClientAuth = tls.RequireAnyClientCert // the gate asks the node about the key
	c.GetCertificate = func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
		if k.Newcomer() && k.foundingAuthority == nil {
			return nil, errNotJoined // its certificate would look like one of an open farm
		}
		return k.certificate(time.Unix(0, clock.Now()))
	}
	return c
}

// CheckReplicator checks that a peer may use the raft port.
func (k *Keyring) CheckReplicator(p *gate.Peer) error {
	// A peer without TLS may not have learned yet that the nodes use TLS.
	if k.Open() || (p.Chain == nil && k.Stage() == record.StageNodes) {
		return nil
	}
	return k.verifyNode(p.Chain)
}

// Protect puts a gate before the raft port. It implements consensus.Guard.
func (k *Keyring) Protect(l net.Listener) net.Listener {
	return gate.New(l, gate.Settings{
		TLS:      k.serverTLS(),
		Admit:    func(_ context.Context, p *gate.Peer) error { return k.CheckReplicator(p) },
		Valid:    func(p *gate.Peer) bool { return k.CheckReplicator(p) == nil },
		Admitted: &k.conns,
	})
}

// recheckEvery is the time between two checks of all connections. They find expired tokens, and
// changes that arrived in a snapshot. Other changes cause a check at once.
const recheckEvery = time.Second

// FollowTrust keeps the keyring and the connections in line with the state until ctx ends.
func (g *Guard) FollowTrust(ctx context.Context) {
	failing := background.NewReminder(g.log, "cannot store the keys of the farm")
	tick := time.NewTicker(recheckEvery)
	defer tick.Stop()
	var checkedIndex uint64 // log index of the last successful check; 0 if one is due
	for {
		// Check only after new log entries, because only these can end a right: even a token
		// expires by the log time. An idle leader may have thousands of connections.
		if applied := g.store.FSM.Applied(); checkedIndex == 0 || applied != checkedIndex {
			g.keys.Learn(g.store.Trust())
			checkedIndex = applied
			if err := g.keys.Settle(); err != nil {
				failing.LogIfDue(err)
				checkedIndex = 0
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-g.keys.changed:
			checkedIndex = 0
		case <-tick.C:
		}
	}
}
