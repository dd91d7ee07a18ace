package folder

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"farm/fsm"
	"farm/internal/base/clock"
	"farm/internal/credential"
	"farm/internal/work/warning"
	"farm/replica/internal/consensus"
	"farm/replica/internal/errs"
	"farm/replica/internal/security"
	"farm/replica/internal/store"
	"farm/scheduler"
	"farm/scheduler/record"
)

// Restoration has the fields of replica.RestoreConfig, with valid values.
type Restoration struct {
	Data, ID    string
	FailRunning bool
	Paused      bool
	Secret      *credential.Token
	KeepTokens  bool
	Inspect     func(*scheduler.State) (pauses bool)
}

// Restore fills a data folder from the snapshot of a backup. After an error the folder has no data.
// Restore gives a warning for each schedule that skips runs.
func Restore(ctx context.Context, h *fsm.BackupHeader, snapshot io.Reader, c Restoration) error {
	var skipped skippedRuns
	err := fillFolder(c.Data, func() error {
		m, err := fsm.LoadBackup(ctx, c.Data, h, snapshot)
		if err != nil {
			return err
		}
		return errors.Join(c.restoreFarm(m, h, &skipped), m.Close())
	})
	if err != nil {
		return err
	}
	for _, line := range skipped.lines {
		warning.Tell(ctx, line)
	}
	return nil
}

// restoreFarm gives a loaded backup a new identity, and writes the other files of its node.
func (c *Restoration) restoreFarm(m *fsm.Machine, h *fsm.BackupHeader, skipped *skippedRuns) error {
	if c.Inspect != nil {
		m.View(func(s *scheduler.State) { c.Paused = c.Inspect(s) || c.Paused })
	}
	me := newIdentity(c.ID)
	keys, err := security.OpenKeyring(c.Data, me.ID, c.Secret)
	if err != nil {
		return err
	}
	farm := &record.FarmRestore{Cluster: store.NewClusterID(), Taken: h.Taken, Now: clock.Now(), FailRunning: c.FailRunning,
		Paused: c.Paused, Skip: skipped.skip, Member: record.Member{Node: me.ID, Instance: me.Instance, Key: keys.Key}}
	if c.Secret != nil {
		if knowsSecret(m, c.Secret) {
			return fmt.Errorf(`%w: this is the secret of the original farm: create a new one with "farm secret create", or use --keep-tokens instead`, errs.ErrConfig)
		}
		founding := keys.Founding()
		farm.Authority, farm.Admin = &founding.Authority, founding.Admin
	}
	if err := m.RestoreFarm(farm, UnknownAddress(me.Instance)); err != nil {
		return err
	}
	m.View(func(s *scheduler.State) { keys.Learn(s.Trust()) })
	return cmp.Or(keys.Settle(), writeIdentity(identityPath(c.Data), me))
}

// knowsSecret reports whether a secret has belonged to the farm of a state, or to one from which
// that farm was restored.
func knowsSecret(m *fsm.Machine, secret *credential.Token) (known bool) {
	m.View(func(s *scheduler.State) {
		a := security.AuthorityOf(s.Trust())
		// A secret has belonged to the farm if it is the farm's first token, or has founded its
		// authority.
		first, _ := s.ValidToken(record.TokenID(record.FirstToken, secret.Secret.Fingerprint()))
		known = first != nil || a != nil && slices.Contains(a.Fingerprints(), secret.Authority)
	})
	return known
}

// UnknownAddress returns the address that a restored node has until its first start.
func UnknownAddress(instance string) string { return consensus.JoinAddress("", "", instance) }
