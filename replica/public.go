package replica

import (
	"context"

	"farm/fsm"
	"farm/replica/internal/errs"
	"farm/replica/internal/folder"
	"farm/replica/internal/membership"
	"farm/replica/internal/salvage"
	"farm/replica/internal/security"
)

// This file makes errors and functions of the packages below replica/internal available to other
// packages. The functions work on data folders, and need no Node.

// Errors of the functions of this package.
var (
	// ErrConfig means that the configuration is invalid.
	ErrConfig = errs.ErrConfig
	// ErrNewerFormat means that a newer version of farm wrote the data folder.
	ErrNewerFormat = fsm.ErrNewerFormat
	// ErrJoin means that the node could not become a member of the cluster, or that another member
	// runs too old a release.
	ErrJoin = errs.ErrJoin
	// ErrOpen means that a data folder belongs to an open farm, and not to a secured one.
	ErrOpen = security.ErrOpen
	// ErrDataInUse means that another process uses the data folder.
	ErrDataInUse = folder.ErrDataInUse
	// ErrNodeID means that Config.ID differs from the ID in the data folder.
	ErrNodeID = folder.ErrNodeID
	// ErrNoNode means that no node has used the folder.
	ErrNoNode = folder.ErrNoNode
	// ErrReplay means that replaying the log leads to a different state.
	ErrReplay = folder.ErrReplay
	// ErrNotEmpty means that Restore has changed nothing, because the folder contains data.
	ErrNotEmpty = folder.ErrNotEmpty
	// ErrRemoved means that the farm has removed the node of this data folder.
	ErrRemoved = membership.ErrRemoved
	// ErrOutdated means that the node has started from another copy of the data folder since
	// this copy was made.
	ErrOutdated = membership.ErrOutdated
	// ErrRecover means that Recover has refused and changed nothing, for example because another
	// member still answers.
	ErrRecover = membership.ErrRecover
	// ErrSalvage means that the folders of Salvage do not fit together, or lack chunks.
	ErrSalvage = salvage.ErrRefused
)

// NodeToken returns a token with the key of the node in a data folder. The token has all rights
// while the node is a member. The node may be running.
func NodeToken(dir string) (string, error) { return security.NodeToken(dir) }

// Verified is the result of Verify.
type Verified struct {
	Applied     uint64 // index of the last log entry in the state
	Hash        string // state hash
	First, Last uint64 // indexes of the first and last entry in the log; 0 if it is empty
	// Replayed is true if the log still has its first entry, and replaying it leads to the same
	// state. After old entries were removed, Verify can only read the log.
	Replayed bool
	// LackingChunks is the number of chunks that the node has not fetched from the other nodes yet.
	LackingChunks uint64
}

// Verify checks the data folder of a node that is not running. It opens everything that Start
// opens, and returns an error for every folder that Start would refuse. It also reads every record
// of the state, every chunk in a file and every entry of the log. If the log still has its first
// entry, Verify replays it and compares the states. Finally it applies the entries that the state
// lacks, but only in memory. The error can be ErrNoNode, ErrReplay, ErrDataInUse, ErrNewerFormat,
// fsm.ErrCorrupt, consensus.ErrCorrupt, a panic of the scheduler, or the error of ctx.
func Verify(ctx context.Context, dir string) (*Verified, error) {
	v, err := folder.Verify(ctx, dir)
	return (*Verified)(v), err
}

// Recover makes the node in a data folder the only member of its farm, after all other members were
// lost for good. The node must not be running. lost must name every other member, by its ID or the
// address of its API, and none of them may answer. New nodes can already wait at their addresses.
// Log entries that only this node had are kept. Entries that it never received are lost.
//
// The node gets a new instance (the random number that identifies its data folder), which the lost
// members do not know. If they return, they cannot reach the node as a member, and they stop when
// they ask it for the list of members.
func Recover(ctx context.Context, dir string, lost []string) error {
	return membership.Recover(ctx, dir, lost)
}

// Salvaged is the result of Salvage.
type Salvaged = salvage.Farm

// Salvage rebuilds the state of a farm from the data folders of its stopped nodes, so that the
// caller can write a backup. It changes no folder. It replays the log up to the first entry at
// which the scheduler panics. The caller must close the result. The error can be ErrSalvage, or an
// error of Verify.
func Salvage(ctx context.Context, dirs []string) (*Salvaged, error) { return salvage.Open(ctx, dirs) }
