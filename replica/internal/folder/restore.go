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

// Restoration describes the first node of the farm that Restore creates. It has the fields of
// replica.RestoreConfig, which has validated them.
type Restoration struct {
	Data, ID    string            // the data folder, and the ID of the node or "" for a random one
	FailRunning bool              // tasks that were running fail, instead of being queued again
	Paused      bool              // the new farm begins paused
	Secret      *credential.Token // if set, the only token of the new farm
	KeepTokens  bool              // the tokens of the original farm stay valid
	// Inspect, if set, receives the state of the backup, and reports whether the farm must begin
	// paused.
	Inspect func(*scheduler.State) (pauses bool)
}

// Restore fills a data folder from the snapshot of a backup. After an error the folder has no data.
// Restore gives a warning for each schedule that skips the runs that were due since the backup.
func Restore(ctx context.Context, header *fsm.BackupHeader, snapshot io.Reader, config Restoration) error {
	var skipped skippedRuns
	err := fillFolder(config.Data, func() error {
		machine, err := fsm.LoadBackup(ctx, config.Data, header, snapshot)
		if err != nil {
			return err
		}
		return errors.Join(config.restoreFarm(machine, header, &skipped), machine.Close())
	})
	if err != nil {
		return err
	}
	for _, line := range skipped.lines {
		warning.Tell(ctx, line)
	}
	return nil
}

// restoreFarm turns the loaded state of a backup into a new farm of one node. It also writes the
// keys and the identity of that node.
func (r *Restoration) restoreFarm(machine *fsm.Machine, header *fsm.BackupHeader, skipped *skippedRuns) error {
	if r.Inspect != nil {
		machine.View(func(s *scheduler.State) { r.Paused = r.Inspect(s) || r.Paused })
	}
	ident := newIdentity(r.ID)
	keys, err := security.OpenKeyring(r.Data, ident.ID, r.Secret)
	if err != nil {
		return err
	}
	restore := &record.FarmRestore{
		Cluster:     store.NewClusterID(),
		Taken:       header.Taken,
		Now:         clock.Now(),
		FailRunning: r.FailRunning,
		Paused:      r.Paused,
		Skip:        skipped.skip,
		Member:      record.Member{Node: ident.ID, Instance: ident.Instance, Key: keys.Key},
	}
	if r.Secret != nil {
		if knowsSecret(machine, r.Secret) {
			return fmt.Errorf(`%w: this is the secret of the original farm: create a new one with "farm secret create", or use --keep-tokens instead`, errs.ErrConfig)
		}
		// The new secret founds a new certificate authority, and becomes the administrator's token.
		founding := keys.Founding()
		restore.Authority, restore.Admin = &founding.Authority, founding.Admin
	}
	if err := machine.RestoreFarm(restore, UnknownAddress(ident.Instance)); err != nil {
		return err
	}
	// The keyring adopts whom the new farm trusts, and Settle writes that to disk.
	machine.View(func(s *scheduler.State) { keys.Learn(s.Trust()) })
	return cmp.Or(keys.Settle(), writeIdentity(identityPath(r.Data), ident))
}

// knowsSecret reports whether a secret has belonged to the farm of a state, or to one from which
// that farm was restored: the secret is the farm's first token, or has founded its certificate
// authority.
func knowsSecret(machine *fsm.Machine, secret *credential.Token) (known bool) {
	machine.View(func(s *scheduler.State) {
		authority := security.AuthorityOf(s.Trust())
		firstToken, _ := s.ValidToken(record.TokenID(record.FirstToken, secret.Secret.Fingerprint()))
		foundedAuthority := authority != nil && slices.Contains(authority.Fingerprints(), secret.Authority)
		known = firstToken != nil || foundedAuthority
	})
	return known
}

// UnknownAddress returns the member address that a restored node has until its first start. It has
// only the instance, and no network addresses.
func UnknownAddress(instance string) string { return consensus.JoinAddress("", "", instance) }
