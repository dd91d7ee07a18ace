package access

import (
	"fmt"
	"slices"
	"strings"

	"farm/internal/chunk"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// trustKey is the key of the record of the trust.
const trustKey = "S"

// Trust returns the keys of the farm, and its stage of security.
func (a *Control) Trust() *record.Trust { return a.trust }

// Secure raises the stage of security, and does the work of each stage that it passes.
func (a *Control) Secure(c *record.Secure, at record.Moment) record.Result {
	from := a.trust.Stage
	passes := func(stage record.Stage) bool { return from < stage && stage <= c.Stage }
	switch {
	case at.Level < since.Security:
		return record.Refuse(record.Conflict, "some nodes run a version of farm without security: upgrade all nodes first")
	case c.Stage <= from:
		return record.Result{Code: record.Duplicate}
	case c.Stage > record.StageSecured, passes(record.StageNodes) && (len(c.Members) == 0 || len(c.Members) > record.MaxMembers),
		passes(record.StageTokens) && (len(c.Authority.PrivateKey) == 0 || c.Admin == record.Fingerprint{}):
		return record.Refuse(record.Invalid, "a field of the command to secure the farm is out of range")
	}
	a.changeTrust(func(t *record.Trust) {
		t.Stage = c.Stage
		if passes(record.StageNodes) {
			for _, m := range c.Members {
				t.Members = append(t.Members, record.Member{Node: m.Node, Instance: m.Instance, Key: m.Key, Enrolled: at.Now, Joined: true})
				a.Audit(at, AdminEvents, "node.enroll", m.Node, describeKey(m.Key))
			}
		}
		if passes(record.StageTokens) {
			t.AddAuthority(c.Authority)
		}
	})
	if passes(record.StageTokens) {
		a.createFirstToken(c.Admin, at)
	}
	if passes(record.StageSecured) {
		a.Audit(at, AdminEvents, "farm.secure", at.Cluster, "")
	}
	return record.Result{Code: record.OK}
}

// createFirstToken creates the token of a farm that has no usable one.
func (a *Control) createFirstToken(key record.Fingerprint, at record.Moment) record.Result {
	return a.CreateToken(&record.CreateToken{Grant: AdminGrant(record.FirstToken, key)}, nil, at)
}

// Rotate replaces the certificate authority, unless a valid token would then trust no certificate
// of the chain.
func (a *Control) Rotate(c *record.Rotate, at record.Moment) record.Result {
	// The chain keeps only the last MaxAuthorities, and a token trusts the one of its own
	// generation.
	stranded := a.Tokens.Where(func(t *record.Token) bool {
		return t.Generation+record.MaxAuthorities <= c.Generation && !t.Expired(at.Now)
	})
	switch {
	case a.trust.Stage < record.StageTokens:
		return refuseOpen()
	case c.Generation <= a.trust.Generation:
		return record.Result{Code: record.Duplicate}
	case c.Generation != a.trust.Generation+1 || len(c.Authority.PrivateKey) == 0:
		return record.Refuse(record.Invalid, "authority %d cannot follow authority %d", c.Generation, a.trust.Generation)
	case len(stranded) > 0:
		return record.Refuse(record.Limit, "token %s has lasted for %d authorities, which is the limit: replace it first", stranded[0].ID, record.MaxAuthorities)
	}
	a.changeTrust(func(t *record.Trust) { t.AddAuthority(c.Authority) })
	a.Audit(at, AdminEvents, "authority.rotate", at.Cluster, fmt.Sprintf("generation %d", c.Generation))
	return record.Result{Code: record.OK}
}

// Enroll adds the key of a node that wants to join.
func (a *Control) Enroll(c *record.Enroll, at record.Moment) record.Result {
	token := a.Tokens.byID[a.Actor]
	switch {
	case a.trust.Stage < record.StageTokens:
		return refuseOpen()
	case !record.ValidName(c.Node) || len(c.Instance) > record.MaxIDBytes || a.Tokens.byKey[c.Key] != nil:
		return record.Refuse(record.Invalid, "the ID, instance or key of the node is invalid")
	case a.trust.Member(c.Key) != nil:
		return record.Result{Code: record.Duplicate}
	case token != nil && token.Once && token.Used:
		return record.Refuse(record.Denied, "token %s is for one node, and another node has used it", token.ID)
	case len(a.trust.Members) >= record.MaxMembers:
		return record.Refuse(record.Limit, "the farm knows the keys of %d nodes, which is the limit", record.MaxMembers)
	}
	if token != nil {
		used := *token
		used.Used = true
		a.Tokens.Put(&used)
	}
	a.changeTrust(func(t *record.Trust) {
		t.Members = append(t.Members, record.Member{Node: c.Node, Instance: c.Instance, Key: c.Key, Enrolled: at.Now, Joined: false})
	})
	a.Audit(at, AdminEvents, "node.enroll", c.Node, describeKey(c.Key))
	return record.Result{Code: record.OK}
}

// ChangeMember follows a change in the configuration of Raft.
func (a *Control) ChangeMember(c *record.ChangeMember, at record.Moment) record.Result {
	m := a.trust.Member(c.Key)
	if m == nil || (c.Change == record.MemberJoined && m.Joined) {
		return record.Result{Code: record.Duplicate}
	}
	switch c.Change {
	case record.MemberJoined:
		a.changeTrust(func(t *record.Trust) {
			t.Members = slices.DeleteFunc(t.Members, func(old record.Member) bool { return old.Node == m.Node && old.Joined })
			t.Member(c.Key).Joined = true
		})
		a.Audit(at, AdminEvents, "node.join", m.Node, describeKey(m.Key))
	case record.MemberLeaving:
		a.Audit(at, AdminEvents, "node.remove", m.Node, "")
	case record.MemberLeft:
		a.changeTrust(func(t *record.Trust) {
			t.Members = slices.DeleteFunc(t.Members, func(x record.Member) bool { return x == *m })
		})
		a.Audit(at, AdminEvents, "node.revoke", m.Node, describeKey(m.Key))
	default:
		return record.Refuse(record.Invalid, "unknown change of a member")
	}
	return record.Result{Code: record.OK}
}

// KeepRightsOfNodes adds a token for each member whose key has requested unfinished work, which
// would lose its rights together with the member. hasWork has the tokens of all such work.
func (a *Control) KeepRightsOfNodes(hasWork map[string]bool) {
	for _, m := range a.trust.Members {
		if id := record.NodePrefix + m.Node; hasWork[id] {
			a.retire(record.Token{ID: id, Grant: AdminGrant(m.Node, m.Key), Created: m.Enrolled})
		}
	}
}

// RestoreFarm makes the new node the only member, and replaces the authority if c has one.
func (a *Control) RestoreFarm(c *record.FarmRestore, at record.Moment) record.Result {
	if c.Authority == nil && a.trust.Stage < record.StageTokens { // at StageNodes no further node could join
		a.trust = &record.Trust{}
		a.rec.Delete(trustKey)
		return record.Result{Code: record.OK}
	}
	a.Audit(at, AdminEvents, "farm.restore", c.Cluster, "from a backup of "+at.Cluster)
	m := c.Member
	m.Enrolled, m.Joined = at.Now, true
	a.changeTrust(func(t *record.Trust) { t.Members = []record.Member{m} })
	a.Audit(at, AdminEvents, "node.enroll", m.Node, describeKey(m.Key))
	if c.Authority == nil {
		return record.Result{Code: record.OK}
	}
	a.changeTrust(func(t *record.Trust) {
		t.Stage, t.Chain = record.StageSecured, nil
		t.AddAuthority(*c.Authority)
	})
	earlier := a.Tokens.All()
	for _, t := range earlier {
		a.Tokens.remove(t)
	}
	// The new token comes first, because the earlier ones can fill MaxTokens.
	r := a.createFirstToken(c.Admin, at)
	for _, t := range earlier {
		if t.May(record.MayRun|record.MayCall).Code == record.OK { // other tokens own no work
			a.retire(*t)
		}
	}
	a.Tokens.findNextExpiry(at.Now)
	return r
}

// retire stores a token with which nobody can connect. Its tasks and schedules keep its rights, and
// its name becomes free for a new token.
func (a *Control) retire(t record.Token) {
	const prefix = "restored-"
	name := prefix + strings.TrimPrefix(t.Name, prefix)
	t.Name, t.By, t.Generation = name[:min(len(name), record.MaxTokenName)], record.RestoredBy, a.trust.Generation
	// A key is the hash of a public key, and no public key has this hash.
	t.Key = chunk.HashOf([]byte("this text is longer than a public key: " + t.ID))
	a.Tokens.Put(&t)
}

// changeTrust replaces the trust by a changed copy.
func (a *Control) changeTrust(change func(*record.Trust)) {
	t := *a.trust
	t.Version++
	t.Members = slices.Clone(t.Members)
	change(&t)
	a.trust = &t
	a.rec.Put(trustKey, t.Encode())
}

func refuseOpen() record.Result {
	return record.Refuse(record.Conflict, "the farm is open: secure it first, with \"farm secure\"")
}

func describeKey(key record.Fingerprint) string { return fmt.Sprintf("key %x", key[:8]) }
