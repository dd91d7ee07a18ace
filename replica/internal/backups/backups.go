// Package backups sends the backups of a node to its clients. Package security has checked the
// client's right before.
//
// A backup is a header and a snapshot of the state. While the snapshot is open, the state file
// cannot reuse the pages that later changes free, and so it grows. The node therefore gives up a
// backup whose reader stalls, or that keeps too many pages in use.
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
	// to read it. So short reads take a quarter of one processor, and of the time of the disk.
	backupPauseFactor = 3
	// backupCheckEvery is the interval at which the node checks the limits of a backup. It is also
	// the longest pause.
	backupCheckEvery = 100 * time.Millisecond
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

// New returns the sender of a node's backups. The version of the build goes into their headers.
func New(st *raftstore.Store, data *folder.Folder, pool *peers.Pool, keeper *copies.Keeper, version string, log *slog.Logger) *Sender {
	return &Sender{store: st, folder: data, peers: pool, copies: keeper, version: version, log: log}
}

// Backup sends a caller a backup that contains all acknowledged changes.
func (s *Sender) Backup(caller security.Caller, stream api.Farm_BackupServer) error {
	ctx := stream.Context()
	if err := s.catchUp(ctx); err != nil {
		return err
	}
	if err := s.copies.CheckBackupSource(ctx); err != nil {
		return status.Error(codes.Unavailable, err.Error())
	}
	header, snapshot, err := s.store.FSM.OpenBackup(ctx)
	if errors.Is(err, fsm.ErrManyBackups) {
		return status.Errorf(codes.ResourceExhausted, "node %s is sending %d backups, which is the limit", s.store.ID, MaxBackups)
	} else if err != nil {
		return status.Error(codes.Unavailable, err.Error())
	}
	defer snapshot.Close()
	// A caller with neither a token nor a key has a connection without TLS. The backup of a secured
	// farm has the key of its certificate authority, which must not travel in plain text.
	isAnonymous := caller == security.Caller{}
	if header.Secured && isAnonymous {
		return security.ErrNoToken
	}
	header.Version = s.version
	header.Taken = s.store.Clock.PeekCalendarTime()
	log := s.log.With("by", caller.By, "to", security.PeerOf(ctx).String(), "index", header.Index)
	log.Info("a backup begins", "bytes", header.Bytes)
	data := io.MultiReader(bytes.NewReader(header.Encode()), snapshot)
	if err := s.SendBackup(ctx, data, stream.Send, BackupStall, s.backupSpace(header)); err != nil {
		log.Warn("a backup was not completed", "because", errs.Reason(err))
		return err
	}
	log.Info("a backup was sent")
	return nil
}

// catchUp waits until the state of this node contains all changes that were acknowledged before.
func (s *Sender) catchUp(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, route.HoldTime)
	defer cancel()
	leaderApplied := s.peers.LeaderApplied(ctx, &s.store.Store) // 0 without a leader
	if leaderApplied == 0 || s.store.FSM.WaitApplied(ctx, leaderApplied) != nil {
		return status.Errorf(codes.Unavailable, "node %s has no contact with a leader, or has not caught up", s.store.ID)
	}
	return nil
}

// backupSpace returns the space that a backup may occupy in the state file, in bytes.
func (s *Sender) backupSpace(header *fsm.BackupHeader) uint64 {
	maxBytes := uint64(max(BackupGrowth, header.Bytes))
	if free, _, err := s.folder.Space(); err == nil {
		maxBytes = min(maxBytes, free/2)
	}
	return maxBytes
}

// SendBackup sends data in pieces. It gives up if one piece takes longer than maxStall, or if
// the backup occupies more than maxBytes of the state file. send must return when the stream ends.
func (s *Sender) SendBackup(ctx context.Context, data io.Reader, send func(*api.BackupData) error, maxStall time.Duration, maxBytes uint64) error {
	// PinnedBytes is the space that open backups keep in the state file.
	maxPinned := s.store.FSM.PinnedBytes() + maxBytes
	// send can block, so it runs in a goroutine while this function checks the limits.
	var idleChecks atomic.Int64 // checks since the last piece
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
		stalledFor := time.Duration(idleChecks.Add(1)) * backupCheckEvery
		if stalledFor > maxStall {
			return status.Errorf(codes.ResourceExhausted, "node %s gave up, because the reader took no data for %v", s.store.ID, maxStall)
		}
		if s.store.FSM.PinnedBytes() > maxPinned {
			return status.Errorf(codes.ResourceExhausted, "node %s gave up, because the changes during the backup need more than %d MiB of its disk: write the backup to a faster place", s.store.ID, maxBytes>>20)
		}
	}
}

// sendPieces sends all data, with pauses that leave the disk and the processor to the node's other
// work.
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
