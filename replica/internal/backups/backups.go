// Package backups sends the backups of a node to its clients. It never decides who may have one.
package backups

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"farm/fsm"
	"farm/internal/api"
	"farm/replica/internal/background"
	"farm/replica/internal/copies"
	"farm/replica/internal/errs"
	"farm/replica/internal/folder"
	"farm/replica/internal/peers"
	"farm/replica/internal/raftstore"
	"farm/replica/internal/route"
	"farm/replica/internal/security"
)

// Limits of backups.
const (
	MaxBackups  = fsm.MaxBackups // backups that a node sends at the same time
	BackupStall = time.Minute    // time after which a node gives up a reader that takes no data
	// BackupGrowth is the space in bytes that a backup may occupy in the state file. A larger state
	// allows its own size. A backup never gets more than half of the free space on the disk.
	BackupGrowth = 1 << 30
)

const (
	backupPiece = 256 << 10 // bytes in one message
	// backupPauseFactor is the pause after each piece, as a multiple of the time that the node took
	// to read it. So the reads take at most a quarter of one processor, and of the time of the
	// disk.
	backupPauseFactor = 3
	backupCheckEvery  = 100 * time.Millisecond
)

// Sender sends the backups of a node.
type Sender struct {
	store   *raftstore.Store
	folder  *folder.Folder
	peers   *peers.Pool
	copies  *copies.Keeper
	version string
	log     *slog.Logger
}

// New returns the sender of a node's backups. version is the version of the build.
func New(st *raftstore.Store, data *folder.Folder, others *peers.Pool, files *copies.Keeper, version string, log *slog.Logger) *Sender {
	return &Sender{store: st, folder: data, peers: others, copies: files, version: version, log: log}
}

// Backup sends a caller a backup that contains all acknowledged changes.
func (n *Sender) Backup(who security.Caller, s api.Farm_BackupServer) error {
	ctx := s.Context()
	if err := n.catchUp(ctx); err != nil {
		return err
	}
	if err := n.copies.CheckBackupSource(ctx); err != nil {
		return status.Error(codes.Unavailable, err.Error())
	}
	h, snapshot, err := n.store.FSM.OpenBackup(ctx)
	if errors.Is(err, fsm.ErrManyBackups) {
		return status.Errorf(codes.ResourceExhausted, "node %s is sending %d backups, which is the limit", n.store.ID, MaxBackups)
	} else if err != nil {
		return status.Error(codes.Unavailable, err.Error())
	}
	defer snapshot.Close()
	// The caller has neither a token nor a key, so its connection is plain. The backup has the key
	// of the authority, which must not travel in plain text.
	if h.Secured && who == (security.Caller{}) {
		return security.ErrNoToken
	}
	h.Version, h.Taken = n.version, n.store.Clock.PeekCalendarTime()
	log := n.log.With("by", who.By, "to", security.PeerOf(ctx).String(), "index", h.Index)
	log.Info("a backup begins", "bytes", h.Bytes)
	data := io.MultiReader(bytes.NewReader(h.Encode()), snapshot)
	if err := n.SendBackup(ctx, data, s.Send, BackupStall, n.backupSpace(h)); err != nil {
		log.Warn("a backup was not completed", "because", errs.Reason(err))
		return err
	}
	log.Info("a backup was sent")
	return nil
}

// catchUp waits until the state of this node contains all changes that were acknowledged before.
func (n *Sender) catchUp(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, route.HoldTime)
	defer cancel()
	if goal := n.peers.LeaderApplied(ctx, &n.store.Store); goal == 0 || n.store.FSM.WaitApplied(ctx, goal) != nil {
		return status.Errorf(codes.Unavailable, "node %s has no contact with a leader, or has not caught up", n.store.ID)
	}
	return nil
}

// backupSpace returns the space that a backup may occupy in the state file, in bytes.
func (n *Sender) backupSpace(h *fsm.BackupHeader) uint64 {
	maxBytes := uint64(max(BackupGrowth, h.Bytes))
	if free, _, err := n.folder.Space(); err == nil {
		maxBytes = min(maxBytes, free/2)
	}
	return maxBytes
}

// SendBackup sends data in pieces. It gives up if one piece takes longer than the given time, or if
// the backup occupies more than maxBytes of the state file. send must return when the stream ends.
func (n *Sender) SendBackup(ctx context.Context, data io.Reader, send func(*api.BackupData) error, stall time.Duration, maxBytes uint64) error {
	// PinnedBytes is the space that open backups keep in the state file.
	limit := n.store.FSM.PinnedBytes() + maxBytes
	var idleChecks atomic.Int64
	done := make(chan error, 1)
	go func() {
		done <- sendPieces(ctx, data, func(m *api.BackupData) error {
			idleChecks.Store(0)
			return send(m)
		})
	}()
	tick := time.NewTicker(backupCheckEvery)
	defer tick.Stop()
	for {
		select {
		case err := <-done:
			return err
		case <-tick.C:
		}
		if time.Duration(idleChecks.Add(1))*backupCheckEvery > stall {
			return status.Errorf(codes.ResourceExhausted, "node %s gave up, because the reader took no data for %v", n.store.ID, stall)
		}
		if n.store.FSM.PinnedBytes() > limit {
			return status.Errorf(codes.ResourceExhausted, "node %s gave up, because the changes during the backup need more than %d MiB of its disk: write the backup to a faster place", n.store.ID, maxBytes>>20)
		}
	}
}

func sendPieces(ctx context.Context, data io.Reader, send func(*api.BackupData) error) error {
	for {
		begun := time.Now()
		piece := make([]byte, backupPiece) // gRPC may still use the previous one
		size, err := data.Read(piece)
		took := time.Since(begun)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return status.Errorf(codes.Unavailable, "the node stops, has replaced its state, or lacks a chunk: %v", err)
		}
		if err := send(&api.BackupData{Data: piece[:size]}); err != nil {
			return err
		}
		if !background.Sleep(ctx, min(backupPauseFactor*took, backupCheckEvery)) {
			return ctx.Err()
		}
	}
}
