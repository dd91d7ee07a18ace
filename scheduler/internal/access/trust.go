package access

import (
	"fmt"
	"slices"

	"farm/scheduler/record"
	"farm/scheduler/since"
)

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

func describeKey(key record.Fingerprint) string { return fmt.Sprintf("key %x", key[:8]) }

func (a *Control) Rotate(c *record.Rotate, at record.Moment) record.Result {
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

func (a *Control) ChangeMember(c *record.ChangeMember, at record.Moment) record.Result {
	m := a.trust.Member(c.Key)
	if m == nil || c.Change == record.MemberJoined && m.Joined {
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

// ---- encoding ----

const trustKey = "S"
