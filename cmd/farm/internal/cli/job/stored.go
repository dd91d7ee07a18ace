package job

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"farm/cmd/farm/internal/cli/connect"
	"farm/internal/base/text/present"
	"farm/internal/work/resources"
	"farm/tasks"
)

const (
	// notableBytes is the smallest amount of stored data that the command reports at the end of a
	// job.
	notableBytes = 256 << 20
	// minMentionedBytes is the size below which the message leaves out a kind of stored data.
	minMentionedBytes = 1 << 20
	// storedTimeout limits the requests of tellStored.
	storedTimeout = 10 * time.Second
)

// These constants repeat rules of the scheduler.
const (
	day                = 24 * time.Hour
	defaultKeep        = 7 * day // default retention period of a finished task
	maxKeptSharedBytes = 2 << 30 // the largest shared files that stay for a day after a job's success
)

// tellStored tells the user how much disk space a job occupies in the farm, if that is notable. The
// note is left out if the farm does not answer.
func (a *actions) tellStored(ctx context.Context, conn *connect.Connection, id string) {
	ctx, cancel := context.WithTimeout(ctx, storedTimeout)
	defer cancel()
	j, err := conn.InspectJob(ctx, id)
	if err != nil || j.StoredBytes+keptSharedBytes(j) < notableBytes {
		return
	}
	first, err := conn.MapOptions(ctx, id)
	if err == nil && first != nil {
		a.io.Message("%s", storedText(j, cmp.Or(first.Keep, defaultKeep)))
	}
}

// keptSharedBytes returns the size of the shared files (--file) that the farm keeps for a day after
// the job has succeeded.
func keptSharedBytes(j *tasks.Job) int64 {
	if j.State != "succeeded" || j.SharedBytes > maxKeptSharedBytes {
		return 0
	}
	return j.SharedBytes
}

// storedText describes the space of a job whose tasks stay for the time keep.
func storedText(j *tasks.Job, keep time.Duration) string {
	kept := fmt.Sprintf("%s in the farm for %s", resources.FormatSize(j.StoredBytes), keepText(keep))
	if shared := keptSharedBytes(j); shared >= minMentionedBytes {
		if j.StoredBytes < minMentionedBytes {
			kept = resources.FormatSize(shared) + " of shared files in the farm for a day"
		} else {
			kept += ", and " + resources.FormatSize(shared) + " of shared files for a day"
		}
	}
	return fmt.Sprintf(`job %s keeps up to %s; "farm job remove %[1]s" frees that space`, j.ID, kept)
}

// keepText formats a retention period, in days if possible.
func keepText(keep time.Duration) string {
	if keep%day != 0 {
		return keep.String()
	}
	days := int(keep / day)
	return fmt.Sprint(days, " ", present.Noun(days, "day"))
}
