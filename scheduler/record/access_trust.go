package record

import (
	"bytes"
	"slices"

	"farm/internal/base/wire"
	"farm/internal/work/names"
)

// A secured farm has a certificate authority, and knows the key of each node. [Trust] is the record
// of both, and the commands in this file change it.

// Stage is the progress of a farm from open to secured, and has nothing to do with the stages of a
// pipeline. It never decreases.
type Stage uint8

// The stages of security.
const (
	StageOpen    Stage = iota // everybody has all rights
	StageNodes                // nodes know each other's keys, and call each other with TLS
	StageTokens               // the authority and tokens exist, but clients need no token yet
	StageSecured              // each connection needs the key of a member or token
)

// Limits of Trust.
const (
	MaxMembers     = 256 // keys of nodes
	MaxAuthorities = 32  // generations of the authority whose tokens stay usable
)

// Trust contains everything that a node needs to recognise the other nodes, and to prove to
// clients that it belongs to the farm. It is the record "S". The state never changes a Trust, so
// callers may keep it.
type Trust struct {
	Version uint64 // increases with each change
	Stage   Stage
	Members []Member
	// Generation counts the authorities that the farm has had. Chain contains the certificates of
	// the newest authorities, the newest first. Each certificate is signed by the next one in
	// Chain. Step does not read certificates and keys.
	Generation uint64
	Chain      [][]byte
	PrivateKey []byte // of the newest authority
}

// Member is the key of a node.
type Member struct {
	Node, Instance string // ID of the node, and the instance of its data folder
	Key            Fingerprint
	Enrolled       int64 // log time
	Joined         bool  // the configuration of raft has contained the node
}

// Authority is a certificate authority.
type Authority struct{ Certificate, PrivateKey []byte }

// Secure raises the stage of security. It can pass several stages at once.
type Secure struct {
	Stage     Stage
	Members   []Member    // for StageNodes
	Authority Authority   // for StageTokens
	Admin     Fingerprint // for StageTokens: key of the first token
}

// FirstToken is the name of the token that Secure creates.
const FirstToken = names.FirstToken

// Rotate replaces the authority by one that it has signed.
type Rotate struct {
	Generation uint64 // of the new authority
	Authority  Authority
}

// Enroll adds the key of a node that wants to join.
type Enroll struct {
	Node, Instance string
	Key            Fingerprint
}

// MemberChange is a step in the life of a member.
type MemberChange uint8

// The changes of a member.
const (
	MemberJoined  MemberChange = iota + 1 // raft has added the node; its earlier keys become invalid
	MemberLeaving                         // a client has asked for the removal; only the audit log changes
	MemberLeft                            // raft has removed the node, or it has never joined
)

// ChangeMember records a change in the configuration of raft.
type ChangeMember struct {
	Key    Fingerprint
	Change MemberChange
}

// Member returns the member that has a key, or nil.
func (t *Trust) Member(key Fingerprint) *Member {
	if i := slices.IndexFunc(t.Members, func(m Member) bool { return m.Key == key }); i >= 0 {
		return &t.Members[i]
	}
	return nil
}

// HasNode reports whether a node has a key.
func (t *Trust) HasNode(node string) bool {
	return slices.ContainsFunc(t.Members, func(m Member) bool { return m.Node == node })
}

// AddAuthority makes an authority the newest generation.
func (t *Trust) AddAuthority(a Authority) {
	t.Generation++
	kept := t.Chain[:min(len(t.Chain), MaxAuthorities-1)]
	t.Chain = append([][]byte{bytes.Clone(a.Certificate)}, kept...)
	t.PrivateKey = bytes.Clone(a.PrivateKey)
}

// AppendTo implements Command.
func (c *Secure) AppendTo(b []byte) []byte {
	b = appendMembers(append(b, cmdSecure, byte(c.Stage)), c.Members)
	return append(c.Authority.append(b), c.Admin[:]...)
}

// AppendTo implements Command.
func (c *Rotate) AppendTo(b []byte) []byte {
	b = append(b, cmdRotate)
	b = wire.AppendUint(b, c.Generation)
	return c.Authority.append(b)
}

// AppendTo implements Command.
func (c *Enroll) AppendTo(b []byte) []byte {
	b = append(b, cmdEnroll)
	b = wire.AppendString(b, c.Node)
	b = wire.AppendString(b, c.Instance)
	return append(b, c.Key[:]...)
}

// AppendTo implements Command.
func (c *ChangeMember) AppendTo(b []byte) []byte {
	b = append(b, cmdChangeMember)
	b = append(b, c.Key[:]...)
	return append(b, byte(c.Change))
}

// readSecurityCommand reads a command about tokens or trust. It returns nil for other types.
func readSecurityCommand(cmdType byte, r *wire.Reader) Command {
	switch cmdType {
	case cmdCreateToken:
		return &CreateToken{Grant: ReadGrant(r), Lifetime: r.Int()}
	case cmdCreateTokenAllow:
		c := &CreateToken{Grant: ReadGrant(r), Lifetime: r.Int()}
		c.Allow = ReadStrings(r)
		return c
	case cmdRemoveToken:
		return &RemoveToken{r.String()}
	case cmdHandOverToken:
		return &HandOverToken{From: r.String(), To: r.String()}
	case cmdRenewToken:
		return &RenewToken{r.String()}
	case cmdSecure:
		return &Secure{Stage: Stage(r.Byte()), Members: readMembers(r), Authority: readAuthority(r), Admin: readFingerprint(r)}
	case cmdRotate:
		return &Rotate{Generation: r.Uint(), Authority: readAuthority(r)}
	case cmdEnroll:
		return &Enroll{Node: r.String(), Instance: r.String(), Key: readFingerprint(r)}
	case cmdChangeMember:
		return &ChangeMember{Key: readFingerprint(r), Change: MemberChange(r.Byte())}
	}
	return nil
}

func (a Authority) append(b []byte) []byte {
	return wire.AppendBytes(wire.AppendBytes(b, a.Certificate), a.PrivateKey)
}

func readAuthority(r *wire.Reader) Authority {
	return Authority{Certificate: r.Bytes(), PrivateKey: r.Bytes()}
}

func appendMembers(b []byte, list []Member) []byte {
	b = wire.AppendUint(b, uint64(len(list)))
	for _, m := range list {
		b = wire.AppendString(b, m.Node)
		b = wire.AppendString(b, m.Instance)
		b = append(b, m.Key[:]...)
		b = wire.AppendBool(wire.AppendInt(b, m.Enrolled), m.Joined)
	}
	return b
}

func readMembers(r *wire.Reader) (list []Member) {
	for n := r.Count(); n > 0 && r.Err() == nil; n-- {
		list = append(list, Member{Node: r.String(), Instance: r.String(), Key: readFingerprint(r), Enrolled: r.Int(), Joined: r.Bool()})
	}
	return list
}

// Encode returns the record of the trust.
func (t *Trust) Encode() []byte {
	b := append(wire.AppendUint([]byte{RecordVersion}, t.Version), byte(t.Stage))
	b = wire.AppendUint(appendMembers(b, t.Members), t.Generation)
	b = wire.AppendUint(b, uint64(len(t.Chain)))
	for _, certificate := range t.Chain {
		b = wire.AppendBytes(b, certificate)
	}
	return wire.AppendBytes(b, t.PrivateKey)
}

// DecodeTrust reads the result of Encode. For nil it returns the trust of an open farm.
func DecodeTrust(b []byte) (*Trust, error) {
	if b == nil {
		return &Trust{}, nil
	}
	r := wire.NewReader(bytes.Clone(b))
	if format := r.Byte(); format != RecordVersion {
		return nil, &VersionError{What: "trust record", Got: format, Want: RecordVersion}
	}
	t := &Trust{Version: r.Uint(), Stage: Stage(r.Byte()), Members: readMembers(r), Generation: r.Uint()}
	for range r.Count() {
		t.Chain = append(t.Chain, r.Bytes())
	}
	t.PrivateKey = r.Bytes()
	return t, r.Done()
}
