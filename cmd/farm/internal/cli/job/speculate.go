package job

import (
	"fmt"

	"github.com/urfave/cli/v2"

	"farm/internal/base/text/present"
	"farm/internal/work/kinds"
	"farm/internal/work/warning"
	"farm/tasks"
)

// This file has --speculate, which gives a slow input a second attempt on an idle worker, and
// reports the extra work of these attempts.

func speculateFlag() cli.Flag {
	return &cli.BoolFlag{Name: "speculate",
		Usage: "give an input that runs much longer than the others a second attempt on an idle worker, and take the first result. " +
			"Both attempts run at once, so they can damage a shared file, and random results become biased towards quick draws. " +
			"--speculate=false turns it off"}
}

// speculateValue returns the value of --speculate for Map.Speculate, or nil if the flag is not set.
func speculateValue(c *cli.Context) *bool {
	if !c.IsSet("speculate") {
		return nil
	}
	return new(c.Bool("speculate"))
}

// tellIfNoSpeculation tells the user if --speculate has no effect, because the job has a grant to
// write to a folder of the workers.
func (a *actions) tellIfNoSpeculation(m *tasks.Map) {
	if m.Speculate != nil && *m.Speculate && kinds.AsksToWrite(m.Grants) {
		a.io.Message("%s", warning.NoSecondAttempts)
	}
}

// tellOfExtraWork tells the user about the second attempts of an inspected job.
func (a *actions) tellOfExtraWork(j *tasks.Job) {
	if j.SecondAttempts > 0 {
		a.io.Message("%s", extraWorkText(j))
	}
}

// extraWorkText describes the second attempts of a job, or returns "" if it has had none.
func extraWorkText(j *tasks.Job) string {
	if j.SecondAttempts == 0 {
		return ""
	}
	return fmt.Sprintf("%d second %s for slow inputs, of which %d finished first; the extra work took %s",
		j.SecondAttempts, present.Noun(int(j.SecondAttempts), "attempt"), j.SecondAttemptsWon, warning.RoughDuration(j.ExtraTime))
}
