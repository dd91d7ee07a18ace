package access

import (
	"fmt"
	"slices"
	"strings"

	"farm/internal/chunk"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// The trust is the record with which nodes recognise each other, and prove to clients that they
// belong to the farm. It has the keys of the nodes (its members), the certificate authority, and
// the stage of security. A farm passes these stages in order:
//
//	StageOpen      everybody has all rights
//	StageNodes     the nodes know each other's keys
//	StageTokens    the authority and tokens exist, but clients need no token yet
//	StageSecured   each connection needs the key of a member or a token
//
// This file has the commands that change the trust.

// trustKey is the key of the record of the trust.
const trustKey = "S"

// Trust returns the keys of the farm, and its stage of security.
func (c *Control) Trust() *record.Trust { return c.trust }

// Secure raises the stage of security, and does the work of each stage that it passes.
func (c *Control) Secure(cmd *record.Secure, at record.Moment) record.Result {
	from := c.trust.Stage
	enters := func(stage record.Stage) bool { return from < stage && stage <= cmd.Stage }
	hasBadMembers := enters(record.StageNodes) && (len(cmd.Members) == 0 || len(cmd.Members) > record.MaxMembers)
	lacksKeys := enters(record.StageTokens) && (len(cmd.Authority.PrivateKey) == 0 || cmd.Admin == record.Fingerprint{})
	switch {
	case at.Level < since.Security:
		return record.Refuse(record.Conflict, "some nodes run a version of farm without security: upgrade all nodes first")
	case cmd.Stage <= from:
		return record.Result{Code: record.Duplicate}
	case cmd.Stage > record.StageSecured || hasBadMembers || lacksKeys:
		return record.Refuse(record.Invalid, "a field of the command to secure the farm is out of range")
	}
	c.changeTrust(func(trust *record.Trust) {
		trust.Stage = cmd.Stage
		if enters(record.StageNodes) {
			for _, m := range cmd.Members {
				trust.Members = append(trust.Members, record.Member{Node: m.Node, Instance: m.Instance, Key: m.Key, Enrolled: at.Now, Joined: true})
				c.Audit(at, AdminEvents, "node.enroll", m.Node, describeKey(m.Key))
			}
		}
		if enters(record.StageTokens) {
			trust.AddAuthority(cmd.Authority)
		}
	})
	if enters(record.StageTokens) {
		c.createFirstToken(cmd.Admin, at)
	}
	if enters(record.StageSecured) {
		c.Audit(at, AdminEvents, "farm.secure", at.Cluster, "")
	}
	return record.Result{Code: record.OK}
}

// createFirstToken creates a token with all rights, for a farm that has no usable token.
func (c *Control) createFirstToken(key record.Fingerprint, at record.Moment) record.Result {
	return c.CreateToken(&record.CreateToken{Grant: AdminGrant(record.FirstToken, key)}, nil, at)
}

// Rotate makes a new certificate authority the next generation. It refuses if that would lock out a
// token that has not expired.
func (c *Control) Rotate(cmd *record.Rotate, at record.Moment) record.Result {
	// A token trusts the authority of the generation in which it was created. The chain of
	// certificates leads from the newest authority to that one, but keeps only MaxAuthorities.
	lockedOut := c.Tokens.Where(func(token *record.Token) bool {
		return token.Generation+record.MaxAuthorities <= cmd.Generation && !token.Expired(at.Now)
	})
	switch {
	case c.trust.Stage < record.StageTokens:
		return refuseOpen()
	case cmd.Generation <= c.trust.Generation:
		return record.Result{Code: record.Duplicate}
	case cmd.Generation != c.trust.Generation+1 || len(cmd.Authority.PrivateKey) == 0:
		return record.Refuse(record.Invalid, "authority %d cannot follow authority %d", cmd.Generation, c.trust.Generation)
	case len(lockedOut) > 0:
		return record.Refuse(record.Limit, "token %s has lasted for %d authorities, which is the limit: replace it first", lockedOut[0].ID, record.MaxAuthorities)
	}
	c.changeTrust(func(trust *record.Trust) { trust.AddAuthority(cmd.Authority) })
	c.Audit(at, AdminEvents, "authority.rotate", at.Cluster, fmt.Sprintf("generation %d", cmd.Generation))
	return record.Result{Code: record.OK}
}

// Enroll adds the key of a node that wants to join. The member counts as joined only after a
// ChangeMember.
func (c *Control) Enroll(cmd *record.Enroll, at record.Moment) record.Result {
	token := c.Tokens.byID[c.Actor]
	switch {
	case c.trust.Stage < record.StageTokens:
		return refuseOpen()
	case !record.ValidName(cmd.Node) || len(cmd.Instance) > record.MaxIDBytes || c.Tokens.byKey[cmd.Key] != nil:
		return record.Refuse(record.Invalid, "the ID, instance or key of the node is invalid")
	case c.trust.Member(cmd.Key) != nil:
		return record.Result{Code: record.Duplicate}
	case token != nil && token.Once && token.Used:
		return record.Refuse(record.Denied, "token %s is for one node, and another node has used it", token.ID)
	case len(c.trust.Members) >= record.MaxMembers:
		return record.Refuse(record.Limit, "the farm knows the keys of %d nodes, which is the limit", record.MaxMembers)
	}
	if token != nil {
		used := *token
		used.Used = true
		c.Tokens.Put(&used)
	}
	c.changeTrust(func(trust *record.Trust) {
		trust.Members = append(trust.Members, record.Member{Node: cmd.Node, Instance: cmd.Instance, Key: cmd.Key, Enrolled: at.Now, Joined: false})
	})
	c.Audit(at, AdminEvents, "node.enroll", cmd.Node, describeKey(cmd.Key))
	return record.Result{Code: record.OK}
}

// ChangeMember updates the members and the audit log when Raft adds or removes a node.
func (c *Control) ChangeMember(cmd *record.ChangeMember, at record.Moment) record.Result {
	member := c.trust.Member(cmd.Key)
	if member == nil || (cmd.Change == record.MemberJoined && member.Joined) {
		return record.Result{Code: record.Duplicate}
	}
	switch cmd.Change {
	case record.MemberJoined:
		c.changeTrust(func(trust *record.Trust) {
			// The earlier keys of the node become invalid.
			trust.Members = slices.DeleteFunc(trust.Members, func(old record.Member) bool { return old.Node == member.Node && old.Joined })
			trust.Member(cmd.Key).Joined = true
		})
		c.Audit(at, AdminEvents, "node.join", member.Node, describeKey(member.Key))
	case record.MemberLeaving:
		c.Audit(at, AdminEvents, "node.remove", member.Node, "")
	case record.MemberLeft:
		c.changeTrust(func(trust *record.Trust) {
			trust.Members = slices.DeleteFunc(trust.Members, func(other record.Member) bool { return other == *member })
		})
		c.Audit(at, AdminEvents, "node.revoke", member.Node, describeKey(member.Key))
	default:
		return record.Refuse(record.Invalid, "unknown change of a member")
	}
	return record.Result{Code: record.OK}
}

// KeepRightsOfNodes precedes RestoreFarm, which removes the members. The key of a node counts as a
// token, so unfinished work that was submitted with that key would lose its rights.
// KeepRightsOfNodes adds a token in place of each such key. hasWork has the IDs of the tokens with
// unfinished work.
func (c *Control) KeepRightsOfNodes(hasWork map[string]bool) {
	for _, m := range c.trust.Members {
		if id := record.NodePrefix + m.Node; hasWork[id] {
			c.putWithoutLogin(record.Token{ID: id, Grant: AdminGrant(m.Node, m.Key), Created: m.Enrolled})
		}
	}
}

// RestoreFarm adapts the trust of a backup to the new farm, whose only member is the new node. If
// the command brings an authority, RestoreFarm secures the farm anew, with one usable token.
func (c *Control) RestoreFarm(cmd *record.FarmRestore, at record.Moment) record.Result {
	if cmd.Authority == nil && c.trust.Stage < record.StageTokens {
		// The new farm is open. At StageNodes no further node could join, because that needs a
		// token.
		c.trust = &record.Trust{}
		c.rec.Delete(trustKey)
		return record.Result{Code: record.OK}
	}
	c.Audit(at, AdminEvents, "farm.restore", cmd.Cluster, "from a backup of "+at.Cluster)
	member := cmd.Member
	member.Enrolled = at.Now
	member.Joined = true
	c.changeTrust(func(trust *record.Trust) { trust.Members = []record.Member{member} })
	c.Audit(at, AdminEvents, "node.enroll", member.Node, describeKey(member.Key))
	if cmd.Authority == nil {
		return record.Result{Code: record.OK}
	}
	c.changeTrust(func(trust *record.Trust) {
		trust.Stage = record.StageSecured
		trust.Chain = nil
		trust.AddAuthority(*cmd.Authority)
	})
	return c.replaceTokens(cmd.Admin, at)
}

// replaceTokens makes a new token with all rights the only usable one. The earlier tokens that can
// own work stay without their keys, and the others are removed.
func (c *Control) replaceTokens(adminKey record.Fingerprint, at record.Moment) record.Result {
	earlier := c.Tokens.All()
	for _, token := range earlier {
		c.Tokens.remove(token)
	}
	// The new token comes first, because the earlier ones can fill MaxTokens.
	result := c.createFirstToken(adminKey, at)
	for _, token := range earlier {
		if canOwnWork := token.May(record.MayRun|record.MayCall).Code == record.OK; canOwnWork {
			c.putWithoutLogin(*token)
		}
	}
	c.Tokens.updateNextExpiry(at.Now)
	return result
}

// putWithoutLogin stores a token with which nobody can connect. Its tasks and schedules keep its
// rights, and its name becomes free for a new token.
func (c *Control) putWithoutLogin(token record.Token) {
	const prefix = "restored-"
	name := prefix + strings.TrimPrefix(token.Name, prefix)
	token.Name = name[:min(len(name), record.MaxTokenName)]
	token.By = record.RestoredBy
	token.Generation = c.trust.Generation
	// Token.Key is the hash of a public key. The hash of a longer text matches no client.
	token.Key = chunk.HashOf([]byte("this text is longer than a public key: " + token.ID))
	c.Tokens.Put(&token)
}

// changeTrust replaces the trust by a changed copy, because callers of Trust may keep the old
// value.
func (c *Control) changeTrust(change func(*record.Trust)) {
	trust := *c.trust
	trust.Version++
	trust.Members = slices.Clone(trust.Members)
	change(&trust)
	c.trust = &trust
	c.rec.Put(trustKey, trust.Encode())
}

func refuseOpen() record.Result {
	return record.Refuse(record.Conflict, "the farm is open: secure it first, with \"farm secure\"")
}

func describeKey(key record.Fingerprint) string { return fmt.Sprintf("key %x", key[:8]) }
