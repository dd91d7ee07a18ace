package membership

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"farm/fsm"
	"farm/internal/base/net/hosts"
	"farm/internal/credential"
	"farm/replica/internal/consensus"
	"farm/replica/internal/folder"
	"farm/replica/internal/logtypes"
	"farm/replica/internal/peers"
	"farm/replica/internal/security"
	"farm/scheduler"
	"farm/scheduler/record"
)

// ErrRecover means that Recover has changed nothing, for example because another member still
// answers.
var ErrRecover = errors.New("the farm was not recovered")

// Recover makes the node in a data folder the only member of its farm, as replica.Recover
// describes.
func Recover(ctx context.Context, dir string, lost []string) (err error) {
	f, err := folder.OpenUsed(dir)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	quiet := slog.New(slog.DiscardHandler)
	m, err := fsm.Open(fsm.MachineOptions{Dir: dir, Logger: quiet})
	if err != nil {
		return err
	}
	return errors.Join(recoverWith(ctx, m, f, lost), m.Close())
}

func recoverWith(ctx context.Context, m *fsm.Machine, me *folder.Folder, lost []string) error {
	raft := me.RaftDir()
	members, err := consensus.Members(raft, m.Snapshots())
	if err != nil {
		return err
	}
	at := slices.IndexFunc(members, func(s logtypes.Server) bool { return s.ID == me.ID })
	if at < 0 {
		return fmt.Errorf("%w: node %s is not a member", ErrRecover, me.ID)
	}
	others := slices.Concat(members[:at], members[at+1:])
	if err := allLost(others, lost); err != nil {
		return err
	}
	keys, err := security.OpenKeyring(me.Dir, me.ID, nil)
	if err != nil {
		return err
	}
	var cluster string
	m.View(func(s *scheduler.State) {
		cluster = s.Cluster()
		keys.Learn(s.Trust())
	})
	ask := peers.NewPool(func() string { return cluster }, keys.Handshake)
	defer ask.Close()
	for _, s := range others {
		if err := isGone(ctx, s, ask); err != nil {
			return err
		}
	}
	// The recovery applies the whole log, and a panic in the middle would leave it half done.
	if _, err := folder.Rehearse(ctx, raft, m); err != nil {
		return fmt.Errorf("%w: %w", ErrRecover, err)
	}
	if err := forgetLostTrust(m, keys); err != nil {
		return err
	}
	address, api, _ := consensus.SplitAddress(members[at].Address)
	if err := me.RenewInstance(); err != nil { // comes first, because the lost members know the old instance
		return err
	}
	return consensus.MakeOnlyMember(consensus.Config{ID: me.ID, Dir: raft, Address: address, API: api, Instance: me.Instance, FSM: m, Snapshots: m.Snapshots()})
}

// forgetLostTrust replaces the stored keys by those in the state. The node may have fetched newer
// ones whose log entries are lost, and they would hide the next changes.
func forgetLostTrust(m *fsm.Machine, keys *security.Keyring) (err error) {
	m.View(func(s *scheduler.State) {
		if t := s.Trust(); t.Stage > record.StageOpen {
			err = keys.WriteTrust(t)
		}
	})
	return err
}

// allLost returns an error unless lost names exactly the other members, each by its ID or by the
// address of its API.
func allLost(others []logtypes.Server, lost []string) error {
	if len(others) == 0 {
		return fmt.Errorf("%w: it has no other members", ErrRecover)
	}
	var ids, list []string
	valid := map[string]bool{}
	complete := true
	for _, s := range others {
		_, address, _ := consensus.SplitAddress(s.Address)
		ids, list = append(ids, s.ID), append(list, s.ID+" at "+address)
		valid[s.ID], valid[address] = true, true
		named := slices.Contains(lost, s.ID) || slices.Contains(lost, address)
		complete = complete && named
	}
	if !complete || slices.ContainsFunc(lost, func(name string) bool { return !valid[name] }) {
		return fmt.Errorf("%w: its other members are %s. If they will never return, name all of them: --lost %s",
			ErrRecover, strings.Join(list, ", "), strings.Join(ids, ","))
	}
	return nil
}

// isGone returns an error if a member answers, or if an unknown program listens at its address.
func isGone(ctx context.Context, s logtypes.Server, ask *peers.Pool) error {
	_, address, instance := consensus.SplitAddress(s.Address)
	p := ask.Probe(ctx, []string{address})[0]
	info, err := p.Info, p.Err
	switch {
	case err == nil && info.Id != s.ID, p.Foreign(): // Foreign: the node belongs to another farm
		return nil // another node uses the address now
	case err == nil && info.Cluster == "" && info.Instance != instance:
		return nil // a replacement with the same ID waits for the farm
	case err == nil:
		return fmt.Errorf("%w: node %s answers at %s", ErrRecover, s.ID, address)
	case waitsToJoin(ctx, address):
		return nil
	}
	dialing, cancel := context.WithTimeout(ctx, peers.Timeout)
	defer cancel()
	if c, err := hosts.Dial(dialing, address); err == nil {
		c.Close()
		return fmt.Errorf("%w: an unknown program listens at %s, the address of node %s: stop it first", ErrRecover, address, s.ID)
	}
	return nil
}

// noCluster is the ID of no cluster, because it is not a valid name.
const noCluster = "?"

// waitsToJoin reports whether a node with a token and an empty folder listens at an address. Such a
// node has no key that a member knows, so the question comes in plain text, and names a cluster
// that does not exist. Every node that has a cluster refuses the name. Only a node without one goes
// on to ask for a token.
func waitsToJoin(ctx context.Context, address string) bool {
	var noToken *credential.Token
	plain := peers.NewPool(func() string { return noCluster }, noToken.Handshake)
	defer plain.Close()
	return plain.Probe(ctx, []string{address})[0].UnknownKey()
}
