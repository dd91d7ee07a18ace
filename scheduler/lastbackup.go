package scheduler

import "farm/internal/base/wire"

// lastBackupKey is the key of the record with the date of the newest complete backup.
const lastBackupKey = "Bl"

// ConfirmBackup records that a client has stored a backup completely.
type ConfirmBackup struct {
	Taken int64 // calendar time of the backup
}

// AppendTo implements Command.
func (c *ConfirmBackup) AppendTo(b []byte) []byte {
	return wire.AppendInt(append(b, cmdConfirmBackup), c.Taken)
}

func (s *State) confirmBackup(c *ConfirmBackup) Result {
	if s.Level < ConfirmedBackups {
		return refuse(Conflict, "the date of a backup needs feature level %d", ConfirmedBackups)
	}
	s.rec.Put(lastBackupKey, wire.AppendInt([]byte{recordVersion}, min(c.Taken, s.Today())))
	return Result{Code: OK}
}

// LastBackup returns the calendar time of the backup that was confirmed last, or 0. The backup from which
// the farm was created counts too.
func (s *State) LastBackup() int64 {
	b := s.rec.Get(lastBackupKey)
	if b == nil {
		return s.RestoredFrom()
	}
	return max(wire.NewReader(b[1:]).Int(), s.RestoredFrom())
}
