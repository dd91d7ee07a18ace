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

// Recover makes the stopped node in a data folder the only member of its farm, after all other
// members were lost for good. The list must name them all. See replica.Recover.
func Recover(ctx context.Context, dir string, lost []string) (err error) {
	data, err := folder.OpenUsed(dir)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, data.Close()) }()
	quiet := slog.New(slog.DiscardHandler)
	machine, err := fsm.Open(fsm.MachineOptions{Dir: dir, Logger: quiet})
	if err != nil {
		return err
	}
	return errors.Join(recoverWith(ctx, machine, data, lost), machine.Close())
}

// recoverWith is Recover for an open folder and its state. It changes nothing until all checks have
// passed.
func recoverWith(ctx context.Context, machine *fsm.Machine, data *folder.Folder, lost []string) error {
	raftDir := data.RaftDir()
	members, err := consensus.Members(raftDir, machine.Snapshots())
	if err != nil {
		return err
	}
	self := slices.IndexFunc(members, func(member logtypes.Server) bool { return member.ID == data.ID })
	if self < 0 {
		return fmt.Errorf("%w: node %s is not a member", ErrRecover, data.ID)
	}
	others := slices.Concat(members[:self], members[self+1:])
	if err := checkAllNamed(others, lost); err != nil {
		return err
	}
	keys, err := security.OpenKeyring(data.Dir, data.ID, nil)
	if err != nil {
		return err
	}
	var cluster string
	machine.View(func(state *scheduler.State) {
		cluster = state.Cluster()
		keys.Learn(state.Trust())
	})
	pool := peers.NewPool(func() string { return cluster }, keys.Handshake)
	defer pool.Close()
	for _, member := range others {
		if err := checkGone(ctx, member, pool); err != nil {
			return err
		}
	}
	// The recovery applies the whole log, and a panic in the middle would leave it half done. So a
	// rehearsal applies the log in memory first.
	if _, err := folder.Rehearse(ctx, raftDir, machine); err != nil {
		return fmt.Errorf("%w: %w", ErrRecover, err)
	}
	if err := forgetLostTrust(machine, keys); err != nil {
		return err
	}
	raftAddr, apiAddr, _ := consensus.SplitAddress(members[self].Address)
	// The new instance comes first, so that lost members that return cannot reach this node.
	if err := data.RenewInstance(); err != nil {
		return err
	}
	return consensus.MakeOnlyMember(consensus.Config{ID: data.ID, Dir: raftDir, Address: raftAddr, API: apiAddr,
		Instance: data.Instance, FSM: machine, Snapshots: machine.Snapshots()})
}

// forgetLostTrust replaces the stored keys by those in the state. The node may have fetched newer
// ones whose log entries are lost, and they would hide the next changes.
func forgetLostTrust(machine *fsm.Machine, keys *security.Keyring) (err error) {
	machine.View(func(state *scheduler.State) {
		if trust := state.Trust(); trust.Stage > record.StageOpen {
			err = keys.WriteTrust(trust)
		}
	})
	return err
}

// checkAllNamed returns an error unless lost names exactly the other members, each by its ID or by
// the address of its API.
func checkAllNamed(others []logtypes.Server, lost []string) error {
	if len(others) == 0 {
		return fmt.Errorf("%w: it has no other members", ErrRecover)
	}
	var ids, descriptions []string
	isMemberName := map[string]bool{}
	allNamed := true
	for _, member := range others {
		_, address, _ := consensus.SplitAddress(member.Address)
		ids = append(ids, member.ID)
		descriptions = append(descriptions, member.ID+" at "+address)
		isMemberName[member.ID], isMemberName[address] = true, true
		isNamed := slices.Contains(lost, member.ID) || slices.Contains(lost, address)
		allNamed = allNamed && isNamed
	}
	hasUnknownName := slices.ContainsFunc(lost, func(name string) bool { return !isMemberName[name] })
	if !allNamed || hasUnknownName {
		return fmt.Errorf("%w: its other members are %s. If they will never return, name all of them: --lost %s",
			ErrRecover, strings.Join(descriptions, ", "), strings.Join(ids, ","))
	}
	return nil
}

// checkGone returns an error if a member answers, or if an unknown program listens at its address.
func checkGone(ctx context.Context, member logtypes.Server, pool *peers.Pool) error {
	_, address, instance := consensus.SplitAddress(member.Address)
	probe := pool.Probe(ctx, []string{address})[0]
	info, err := probe.Info, probe.Err
	switch {
	case err == nil && info.Id != member.ID, probe.Foreign(): // Foreign: the node belongs to another farm
		return nil // another node uses the address now
	case err == nil && info.Cluster == "" && info.Instance != instance:
		return nil // a replacement with the same ID waits for the farm
	case err == nil:
		return fmt.Errorf("%w: node %s answers at %s", ErrRecover, member.ID, address)
	case waitsToJoin(ctx, address):
		return nil // a new node with a token waits for the farm
	}
	dialing, cancel := context.WithTimeout(ctx, peers.Timeout)
	defer cancel()
	if conn, err := hosts.Dial(dialing, address); err == nil {
		conn.Close()
		return fmt.Errorf("%w: an unknown program listens at %s, the address of node %s: stop it first", ErrRecover, address, member.ID)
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
